# shellcheck shell=bash
# Installs what a test names in its header, for the suites of tests/system:
#
#   Packages: NAME…                  packages of Debian or Ubuntu
#   Conda: [PROGRAM:]NAME=VERSION…   packages of conda-forge; without micromamba, the program on the PATH will do
#   Build: COMMAND                   fills the directory $BUILT; there can be several such lines
#   Sources: DIRECTORY…              what these commands read
#
# Paths begin at the test's directory. A function that cannot install something exits with 2.

cache="${XDG_CACHE_HOME:-$HOME/.cache}/quorate-ci/programs"

cannot() {
  echo "Cannot $*" >&2
  exit 2
}

# header NAME SCRIPT…
header() {
  sed -n "s/^$1: //p" "${@:2}"
}

# from_debian SCRIPT…
from_debian() {
  local packages
  read -ra packages <<<"python3 iproute2 procps $(header Packages "$@" | xargs)"
  ! dpkg --status "${packages[@]}" >/dev/null 2>&1 || return 0
  echo "installing packages with apt-get"
  apt-get update -qq || cannot "update the lists of apt-get."
  DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends --no-upgrade "${packages[@]}" >/dev/null ||
    cannot "install ${packages[*]}."
}

# from_conda SCRIPT…: also puts the programs on the PATH.
from_conda() {
  local word name package prefix
  for word in $(header Conda "$@"); do
    name=${word%%[:=]*} package=${word#*:}
    prefix=$cache/${package/=/-}
    if [ ! -e "$prefix/installed" ]; then
      if ! command -v micromamba >/dev/null && command -v "$name" >/dev/null; then continue; fi
      echo "installing $package with micromamba"
      rm -rf "$prefix"
      micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$package" ||
        cannot "install $package from conda-forge. Install micromamba, or put $name on the PATH."
      touch "$prefix/installed"
    fi
    # Only the named program comes before those of the machine.
    if [ ! -e "$prefix/first/$name" ]; then
      mkdir -p "$prefix/first"
      ln -sf "../bin/$name" "$prefix/first/$name"
    fi
    [[ :$PATH: == *":$prefix/first:"* ]] || PATH="$prefix/first:$PATH:$prefix/bin"
  done
}

# built SCRIPT: prints the directory that `build` fills.
built() {
  echo "$cache/built/$(basename "$1" .py)"
}

# build SCRIPT: runs its commands, unless they have run with the same sources.
build() (
  commands=$(header Build "$1")
  [ -n "$commands" ] || return 0
  BUILT=$(built "$1")
  read -ra sources <<<"$(header Sources "$1")"
  cd "$(dirname "$1")" || exit 2
  stamp=$({
    echo "$commands"
    for source in "${sources[@]}"; do find "$source" -type f -exec cksum {} + | sort; done
  } | cksum)
  [ "$stamp" != "$(cat "$BUILT/installed" 2>/dev/null)" ] || return 0
  echo "building the programs of $1"
  rm -rf "$BUILT"
  mkdir -p "$BUILT"
  BUILT=$BUILT bash -euo pipefail -c "$commands" || cannot "build the programs of $1."
  echo "$stamp" >"$BUILT/installed"
)

# install_for SCRIPT…
install_for() {
  local script
  for script; do
    [ -f "$script" ] || cannot "find the test $script."
  done
  from_debian "$@"
  from_conda "$@"
  for script; do
    build "$script" || exit 2
  done
}
