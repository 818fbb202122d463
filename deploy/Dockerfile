# The image of quorate. Build it in the root of the repository:
#
#   docker build -f deploy/Dockerfile -t quorate .
FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
# RUSTFLAGS leaves out the flags of the simulator, and --package leaves out the features of the tests.
RUN RUSTFLAGS="" cargo build --locked --profile dist --package quorate --bin quorate \
    && strip -o quorate target/dist/quorate \
    && packaging/licences > THIRD-PARTY-LICENSES.txt

# The base has a shell, which checks, watches and `quorate lock` need.
FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 10001 quorate \
    && useradd --uid 10001 --gid quorate --home-dir /var/lib/quorate --no-create-home quorate \
    && install -d -o quorate -g quorate -m 0700 /var/lib/quorate /var/backups/quorate \
    && install -d /etc/quorate.d
COPY --from=build /src/quorate /usr/local/bin/quorate
COPY --from=build /src/LICENSE /src/THIRD-PARTY-LICENSES.txt /usr/share/doc/quorate/
USER 10001:10001
EXPOSE 8300 8301 8301/udp 8302 8302/udp 8500 8600 8600/udp
ENTRYPOINT ["quorate"]
CMD ["agent", "-dev", "-client=0.0.0.0"]
