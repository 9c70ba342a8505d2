#!/usr/bin/env bash
# Prints the manifests for one pipeline per MySQL server, all with one configuration. See docs/shards.md.
set -euo pipefail

fail() {
  echo "error: $*" >&2
  exit 2
}

[ $# -ge 2 ] || fail "usage: [IMAGE=registry/millstream:TAG] $0 millstream.toml SERVER[+standby]..."
base=$(dirname "$0")/.. config=$1 image=${IMAGE:-}
shift
[ -f "$config" ] || fail "$config is not a file"
[[ $image =~ ^[A-Za-z0-9._:/@-]*$ ]] || fail "IMAGE is not the name of an image"

# setting SECTION KEY: the line of the configuration that sets it.
setting() {
  awk -v section="$1" -v key="$2" '/^[ \t]*\[/ { now = $0; gsub(/^[ \t]*\[+|\].*/, "", now) }
    now == section && $0 ~ "^[ \t]*" key "[ \t]*=" || now == "" && $0 ~ "^[ \t]*" section "\\." key "[ \t]*="' "$config"
}

variable="\${SERVER}" store=$(setting state url)
[[ $(setting "" name) = *"$variable"* ]] || fail "name in $config must contain $variable"
[[ -z $store || $store = *"$variable"* ]] || fail "state.url in $config must contain $variable: each pipeline has its own state"
seen=" "
for argument; do
  server=${argument%+standby}
  # The name of a StatefulSet has at most 52 characters.
  [[ $server =~ ^[a-z0-9]([a-z0-9-]{0,39}[a-z0-9])?$ ]] || fail "\"$server\" is not allowed: use up to 41 lower-case letters, digits or -"
  [[ $seen != *" $server "* ]] || fail "$server is named twice"
  [[ $server = "$argument" || -n $store ]] || fail "the standby of $server needs state.url in $config"
  seen+="$server "
done

# pipeline SERVER FILE: the manifest of a single pipeline, with the server's name, label and variable.
pipeline() {
  echo ---
  awk -v server="$1" -v image="$image" -v store="${store:+yes}" '
    { indent = $0; sub(/[^ ].*/, "", indent) }
    /^#/ || image != "" && /# Change this to the registry/ { next }
    $0 == "  name: millstream" { print $0 "-" server; next }
    $1 == "image:" && image != "" { print indent "image: " image; next }
    { print }
    $1 == "kind:" { kind = $2 }
    $1 == "app.kubernetes.io/name:" { print indent "app.kubernetes.io/instance: \"" server "\"" }
    $1 == "args:" { print indent "env: [{ name: SERVER, value: \"" server "\" }]" }
    $1 == "args:" && store != "" && kind == "StatefulSet" { print indent "envFrom: [{ secretRef: { name: millstream-store } }]" }
  ' "$base/$2"
}

sed '/millstream.toml: |/q' "$base/manifests/configmap.yaml" | sed 's/|$/|2/'
awk '{ print "    " $0 }' "$config"
echo ---
cat "$base/manifests/service.yaml"
for argument; do
  if [[ $argument = *+standby ]]; then
    pipeline "${argument%+standby}" standby/deployment.yaml
    pipeline "${argument%+standby}" standby/disruption-budget.yaml
  else
    pipeline "$argument" manifests/statefulset.yaml
  fi
done
