#!/usr/bin/env bash
# Stands in for ZooKeeper: becomes a server of quorate with the settings of a zoo.cfg, which is the last argument.
#
# The suites stop, kill and restart this process as they would ZooKeeper's, so elections and recovery are real.
set -euo pipefail
config=${!#}

setting() {
  sed -n "s/^$1=//p" "$config"
}

# A server gets its own address, made from its port for peers. Then all can use quorate's default ports.
address() {
  echo "127.1.$(($1 / 256)).$(($1 % 256))"
}

data=$(setting dataDir) port=$(setting clientPort) tick=$(setting tickTime) shortest=$(setting minSessionTimeout)
own=$port joins=()
for peer in $(setting 'server\.[0-9]*' | cut -d : -f 2); do
  joins+=("-retry-join=$(address "$peer")")
done
if [ ${#joins[@]} -gt 0 ]; then
  own=$(setting "server\.$(<"$data/myid")" | cut -d : -f 2)
fi

reap=${REAP_INTERVAL_MS:-60000}

# The bounds of a session's timeout are ZooKeeper's defaults: 2 and 20 ticks. quorate reaps at most every 100 ms.
exec "$QUORATE" agent -server -node="server-$own" -data-dir="$data/quorate" -bind="$(address "$own")" -client=127.0.0.1 \
  -bootstrap-expect=$((${#joins[@]} > 0 ? ${#joins[@]} : 1)) "${joins[@]}" -retry-interval=1s -hcl="
    ports { zookeeper = $port, http = -1, dns = -1, serf_wan = -1 }
    zookeeper {
      min_session_timeout = \"${shortest:-$((2 * tick))}ms\"
      max_session_timeout = \"$((20 * tick))ms\"
      reap_interval = \"$((reap > 100 ? reap : 100))ms\"
    }" >>"$TMPDIR/servers.log" 2>&1
