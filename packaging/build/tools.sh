# shellcheck shell=bash
# Installs what packages are built and tested with. Sourced, with $tools naming a folder that may be kept between runs.
: "${tools:?}"

# Installs those of Debian's packages that are missing.
debian_packages() {
  local package missing=()
  for package; do
    [ "$(dpkg-query -Wf '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  apt-get update -q
  DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends "${missing[@]}"
}

# conda_programs PROGRAM PACKAGE…: puts packages of conda-forge into PATH, one of which has PROGRAM.
conda_programs() {
  local prefix="$tools/$1"
  [ -x "$prefix/bin/$1" ] || micromamba create -qy -p "$prefix" -c conda-forge "${@:2}"
  PATH="$PATH:$prefix/bin"
}

# Puts `cargo zigbuild` into PATH (Zig links against the symbols of any glibc), and a Python that writes CycloneDX.
python_tools() {
  [ -x "$tools/zig/bin/pip" ] || python3 -m venv "$tools/zig"
  "$tools/zig/bin/pip" install -q --disable-pip-version-check ziglang==0.15.2 cargo-zigbuild==0.24.1 \
    'cyclonedx-python-lib[json-validation]~=11.0'
  PATH="$tools/zig/bin:$PATH"
}

# Debian's and OCI's name of an architecture.
short_name() {
  case $1 in
    x86_64) echo amd64 ;;
    aarch64) echo arm64 ;;
    *) echo "there are packages for x86_64 and aarch64, not for $1" >&2 && return 2 ;;
  esac
}

# Prints a Rust compiler for an architecture: the usual one after `rustup target add`, else Debian's.
compiler_for() {
  local root="$tools/rust-$1"
  if [ -d "$(rustc --print target-libdir --target "$1-unknown-linux-gnu")" ]; then
    echo rustc
    return
  fi
  [ -x "$root/rustc" ] || unpack_debians_rust "$root" "$(short_name "$1")" >&2
  echo "$root/rustc"
}

# apt_for ARCH PROGRAM ARGUMENT…: apt-get or apt-cache with lists of its own, which have that architecture, too.
apt_for() {
  local lists="$tools/apt-$1"
  mkdir -p "$lists/partial"
  "$2" -o "Dir::State::Lists=$lists" -o "Dir::Cache=$lists" -o APT::Sandbox::User=root \
    -o "APT::Architectures::=$(dpkg --print-architecture)" -o "APT::Architectures::=$1" "${@:3}"
}

# Unpacks Debian's compiler with the standard library of another architecture, beside the system.
unpack_debians_rust() (
  root=$1 other=$2
  rm -rf "$root"
  mkdir -p "$root"
  cd "$root" || exit
  needed_by() { apt_for "$other" apt-cache depends "$1" | awk -v name="^$2" '$1 == "Depends:" && $2 ~ name { print $2 }'; }
  apt_for "$other" apt-get update -qq
  shared=$(needed_by libstd-rust-web-dev libstd-rust)
  apt_for "$other" apt-get download -qq rustc-web libstd-rust-web-dev{,":$other"} "$shared"{,":$other"} \
    "$(needed_by "$shared" libllvm)" libz3-4 libedit2
  for package in *.deb; do dpkg-deb -x "$package" .; done
  rm ./*.deb
  printf '#!/bin/sh\nLD_LIBRARY_PATH="%s" exec "%s" --sysroot "%s" "$@"\n' \
    "$root/usr/lib/$(uname -m)-linux-gnu" "$root/usr/bin/rustc" "$root/usr" >rustc
  chmod +x rustc
)

# buildah_in FOLDER ARGUMENT…: buildah without a daemon, and without the machine's images.
buildah_in() {
  BUILDAH_ISOLATION=chroot buildah --storage-driver vfs --root "$1/storage" --runroot "$1/run" "${@:2}"
}
