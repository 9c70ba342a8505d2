# shellcheck shell=bash
# The binary that all packages carry. Sourced after tools.sh.

OLDEST_GLIBC=2.17

# build_binary ARCH FOLDER OUT: builds in FOLDER.
build_binary() {
  local triple="$1-unknown-linux-gnu" compiler
  compiler=$(compiler_for "$1")
  # Messages of panics name files: not those of the machine that built it.
  RUSTC=$compiler RUSTFLAGS="--remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=/cargo" CARGO_INCREMENTAL=0 \
    cargo zigbuild --locked --release -p millstream-engine --bin millstream --target "$triple.$OLDEST_GLIBC" --target-dir "$2"
  install -D "$2/$triple/release/millstream" "$3"
}

libraries_of() { readelf -d "$1" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p'; }

# Fails unless a binary is stripped and needs nothing but the oldest glibc.
is_portable() {
  local newest others
  newest=$({ readelf -V "$1" | grep -oP 'GLIBC_\K[0-9.]+' && echo $OLDEST_GLIBC; } | sort -V | tail -n 1)
  others=$(libraries_of "$1" | sed -E '/^(lib(c|m|dl|rt|util|pthread)\.so|ld-linux)/d')
  if [ "$newest" != $OLDEST_GLIBC ] || [ -n "$others" ]; then
    echo "$1 needs more than glibc $OLDEST_GLIBC: glibc $newest $others" >&2
    return 1
  fi
  if [[ $(readelf -S "$1") == *.symtab* ]]; then
    echo "$1 is not stripped" >&2
    return 1
  fi
}
