#!/bin/sh
# The preStop hook of a server. It waits while the cluster would lose its majority without this server, because the
# controller of a StatefulSet asks no disruption budget. The pod's grace period limits the wait.
#
# The argument is the name of the servers' headless Service. The chart and deploy/kubernetes have the same script.

has() { printf '%s\n' "$1" | grep -Eq "$2"; }
voter='^ +Status: +(leader|voter)$'

# One doubt can come from an election. After three, waiting helps nobody.
doubts=0
while [ "$doubts" -lt 3 ]; do
  doubts=$((doubts + 1))
  if state=$(timeout 10 quorate operator autopilot state); then
    own=$(printf '%s\n' "$state" | sed -n "/^ *Name: *$(uname -n)\$/,/^ *Healthy:/p")
    has "$state" '^Failure Tolerance: +[1-9]' && exit 0
    has "$own" "$voter" || exit 0
    # Fewer than three voters can never spare one.
    [ "$(printf '%s\n' "$state" | grep -Ec "$voter")" -ge 3 ] || exit 0
    has "$own" 'Healthy: +true$' && getent hosts "$1" >/dev/null && doubts=0
  fi
  sleep 2
done
echo "stopping without a spare voter: no leader answers, this server is unhealthy, or the Service $1 is deleted" >&2
exit 1
