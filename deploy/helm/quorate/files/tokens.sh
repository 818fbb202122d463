#!/bin/sh
# Creates the tokens whose secrets the chart has generated. It changes none that exists.
set -eu

# create_token ROLE RULES
create_token() {
  policy=$RELEASE-$1
  file=/etc/quorate-tokens/$1-token
  quorate acl policy read -name="$policy" >/dev/null 2>&1 ||
    quorate acl policy create -name="$policy" -rules="$2" >/dev/null
  CONSUL_HTTP_TOKEN_FILE=$file quorate acl token read -self >/dev/null 2>&1 ||
    quorate acl token create -description="$policy" -policy-name="$policy" -secret="$(cat "$file")" >/dev/null
  echo "the token $policy exists"
}

# The cluster may have no leader yet, or wait for a restore.
until quorate acl policy list >/dev/null; do
  sleep 2
done
services='service_prefix "" { policy = "read" }'
create_token server "node_prefix \"$RELEASE-server-\" { policy = \"write\" } $services"
create_token agent "node_prefix \"$RELEASE-agent-\" { policy = \"write\" } $services"
create_token dns "node_prefix \"\" { policy = \"read\" } query_prefix \"\" { policy = \"read\" } $services"
create_token metrics "agent_prefix \"$RELEASE-\" { policy = \"read\" } metric_prefix \"\" { policy = \"read\" }"
