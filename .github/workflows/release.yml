# Builds the packages, the image and the manual as artifacts of the run, and publishes nothing.
# actionlint checks this workflow, but it has never run on GitHub.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  packages:
    runs-on: ubuntu-24.04
    # The program needs the glibc of this image, or a newer one.
    container:
      image: rust:1.100-bookworm
      # The benchmarks of packaging/optimize run in a network namespace.
      options: --cap-add SYS_ADMIN --cap-add NET_ADMIN
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: benches/compare/load/go.mod
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: apt-get update && apt-get install --yes binutils dpkg-dev rpm iproute2
      - run: rustup component add llvm-tools
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: packaging/release
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/packages
  image:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: docker build -f deploy/Dockerfile -t quorate .
      - run: docker run --rm quorate version
      - run: docker save --output quorate-image.tar quorate
      - uses: actions/upload-artifact@v4
        with:
          name: image
          path: quorate-image.tar
  manual:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: cargo install --locked mdbook@0.5.2
      - run: packaging/book
      - uses: actions/upload-artifact@v4
        with:
          name: manual
          path: target/book
