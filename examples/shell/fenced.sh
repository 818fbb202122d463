#!/usr/bin/env bash
# Runs a command under a lock, and kills it before the lease ends: `examples/shell/fenced.sh KEY COMMAND [ARGUMENT…]`.
# It follows the loop of docs/reference/campaigns.md, and needs Linux, curl and jq. All times are milliseconds.
set -u
[ $# -ge 2 ] || { echo "usage: $0 KEY COMMAND [ARGUMENT…]" >&2 && exit 2; }
key=$1 path=$(jq -rn --arg key "$1" '$key | @uri') || exit 2
agent=${CONSUL_HTTP_ADDR:-127.0.0.1:8500} ttl=15000 candidate='' fence=0 deadline=0 due=0 job=''

# This clock keeps running while the machine is suspended.
now() { read -r uptime _ </proc/uptime && echo $((10#${uptime/./} * 10)); }

# request METHOD QUERY TIMEOUT. The secrets are no arguments of curl, because other users can see those.
request() {
  curl -sS --fail-with-body -X "$1" --max-time "$3e-3" ${CONSUL_CACERT:+--cacert "$CONSUL_CACERT"} --config - <<END
url = "$agent/v1/lock/$path?$2candidate=$candidate"
header = "X-Consul-Token: ${CONSUL_HTTP_TOKEN:-}"
END
}

resign() {
  [ -z "$job" ] || { kill -KILL -- "-$job" && wait "$job"; } 2>/dev/null
  [ -z "$candidate" ] || request DELETE '' $((ttl / 2)) >/dev/null
}
trap resign EXIT

while [ -z "$job" ] || kill -0 "$job" 2>/dev/null; do
  sent=$(now) timeout=$((ttl / 2))
  if [ -n "$job" ]; then
    ((sent < deadline)) || { echo "the lease has ended" >&2 && exit 1; }
    # A request that hangs must not keep the command running.
    ((sent + timeout < deadline)) || timeout=$((deadline - sent))
  fi
  ((sent >= due)) || { sleep 0.1 && continue; }
  if ! reply=$(request PUT "ttl=${ttl}ms&" "$timeout") || ! fields=$(jq -er '"\(.Candidate) \(.Fence // 0) \(.LeaseMs // 0)"' <<<"$reply"); then
    echo "campaign for $key: ${reply:-no response}" >&2
    due=$(($(now) + ttl / 10))
    continue
  fi
  read -r candidate granted lease <<<"$fields"
  # Half a second is left for killing the command.
  deadline=$((sent + lease - 500))
  if [ -n "$job" ] && [ "$granted" != "$fence" ]; then
    deadline=0
  elif (($(now) < deadline)); then
    fence=$granted due=$((sent + ttl / 3))
    # With `set -m`, the command and its children get a process group of their own.
    [ -n "$job" ] || { set -m; QUORATE_LOCK_KEY=$key QUORATE_LOCK_FENCE=$fence "${@:2}" & job=$!; set +m; }
  fi
done
wait "$job"
