# shellcheck shell=bash
# What the tests of packages share: a scratch folder, waiting, and the playground's MySQL and Doris. Sourced in the repository's root.

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
tools="$target/packaging/tools"
mkdir -p "$tools"
. packaging/build/tools.sh

scratch=$(mktemp -d)
chmod 755 "$scratch"
# Processes to end, the last one first.
started=()
clean_up() {
  local pid status=$?
  if [ $status != 0 ]; then tail -n 20 "$scratch"/*.log >&2 || true; fi
  for pid in "${started[@]}"; do
    if kill "$pid" 2>/dev/null; then wait "$pid" || true; fi
  done
  rm -rf --one-file-system "$scratch"
}
trap clean_up EXIT

# background NAME PROGRAM…: runs it until the test ends, with its output in NAME.log.
background() {
  "${@:2}" >"$scratch/$1.log" 2>&1 </dev/null &
  started=($! "${started[@]}")
}

fail() {
  echo "FAILED: $*" >&2
  exit 1
}

# prints TEXT COMMAND…: whether the command prints exactly that.
prints() { [ "$("${@:2}")" = "$1" ]; }
must() { "$@" || fail "$*"; }

eventually() {
  local end=$((SECONDS + 180))
  until "$@" >"$scratch/last-try.log" 2>&1; do
    [ $SECONDS -lt $end ] || fail "never came: $*"
    sleep 0.5
  done
}

start_playground() {
  cargo build --workspace --example playground
  mkfifo "$scratch"/{questions,answers}
  "$target/debug/examples/playground" 3000 <"$scratch/questions" 2>"$scratch/answers" >"$scratch/playground.toml" &
  started=($! "${started[@]}")
  exec {questions}>"$scratch/questions" {answers}<"$scratch/answers"
  ask mysql 'SELECT 1' >/dev/null
}

# ask mysql|doris STATEMENT: prints its rows.
ask() {
  local line
  echo "$1 $2" >&"$questions"
  while read -r line <&"$answers"; do
    case $line in
      ok) return ;;
      [Ee]rror:*) echo "$line" >&2 && return 1 ;;
      *) echo "$line" ;;
    esac
  done
  fail "the playground has ended"
}

# configure NAME: the example on standard input, for the playground's servers. Tables go to the database NAME, and every change of
# orders to NAME.log.
configure() {
  local key edits=(-e "s/^name = .*/name = \"$1\"/")
  ask doris "GRANT SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV ON internal.$1.* TO 'millstream'"
  # By name, as the resolver is a part of libc.
  for key in url fe sql; do
    edits+=(-e "s|^$key = .*|$(grep "^$key = " "$scratch/playground.toml" | sed s/127.0.0.1/localhost/)|")
  done
  sed "${edits[@]}"
  printf '[[route]]\nmatch = "shop.*"\nto = "%s.{table}"\n' "$1"
  printf '[[route]]\nmatch = "shop.orders"\nto = "%s.log"\nmode = "append"\n' "$1"
}

write_passwords() {
  mkdir -p "$1"
  sed -n '/^password = /{s/.*"\(.*\)"/\1/p;q}' "$scratch/playground.toml" | tee "$1/mysql-password" >"$1/doris-password"
}

change_ten_rows() { ask mysql 'UPDATE shop.orders SET version = version + 1 ORDER BY id LIMIT 10'; }

# has_arrived NAME CHANGES: whether the target has the source's rows, and the log each row and each change once.
has_arrived() {
  local rows
  rows=$(ask mysql 'SELECT id, version, amount FROM shop.orders ORDER BY id')
  prints "$rows" ask doris "SELECT id, version, amount FROM $1.orders ORDER BY id" &&
    prints $(($(wc -l <<<"$rows") + $2)) ask doris "SELECT COUNT(*) FROM $1.log"
}

# does_the_job NAME CONFIGURATION COMMAND…: a snapshot, then changes.
does_the_job() {
  "${@:3}" run -c "$2" --until current 2>"$scratch/engine.log"
  must has_arrived "$1" 0
  change_ten_rows
  "${@:3}" run -c "$2" --until current 2>"$scratch/engine.log"
  must has_arrived "$1" 10
  echo "ok: $1 replicates"
}

# The same for a command that sees this machine's files: does_the_job_here NAME COMMAND…
does_the_job_here() {
  local home="$scratch/$1"
  write_passwords "$home"
  configure "$1" <packaging/linux/millstream.toml | sed "s|/etc/millstream|$home|; s|/var/lib/millstream|$home/state|" >"$home/toml"
  does_the_job "$1" "$home/toml" "${@:2}"
}
