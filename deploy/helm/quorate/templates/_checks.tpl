{{/*
Refusals of changes that would cost the majority, or that Kubernetes would refuse halfway. They compare the values with the
running objects, so `helm template` skips them. Each takes the root context.
*/}}

{{/* A quantity such as 1.5Gi, as a number. Kubernetes stores another spelling than it was given. */}}
{{- define "quorate.bytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" . }}
{{- $bytes := trimSuffix $unit . | float64 }}
{{- $power := get (dict "k" 1 "K" 1 "M" 2 "G" 3 "T" 4 "P" 5 "E" 6) (trimSuffix "i" $unit) | default 0 }}
{{- range until $power }}{{ $bytes = mulf $bytes (ternary 1024 1000 (hasSuffix "i" $unit)) }}{{ end }}
{{- if eq $unit "m" }}{{ $bytes = divf $bytes 1000 }}{{ end }}
{{- printf "%.0f" $bytes }}
{{- end }}

{{- define "quorate.checkStorage" -}}
{{- $name := print (include "quorate.name" .) "-server" }}
{{- $storage := .Values.server.storage }}
{{- range dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- $size := .spec.resources.requests.storage }}
{{- $class := .spec.storageClassName | default "" }}
{{- $hasSize := eq (include "quorate.bytes" $size) (include "quorate.bytes" (get $storage .metadata.name)) }}
{{- if not (and $hasSize (eq $class ($storage.className | default ""))) }}
{{- fail (printf "server.storage cannot change in a StatefulSet, which has %s=%s and className=%q. Resize the claims, run `kubectl -n %s delete statefulset %s --cascade=orphan`, which stops no pod, and upgrade again" .metadata.name $size $class $.Release.Namespace $name) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The controller removes all surplus pods at once. It restarts the others from the highest down, and waits only for higher ones. */}}
{{- define "quorate.checkMajority" -}}
{{- $name := print (include "quorate.name" .) "-server" }}
{{- $namespace := .Release.Namespace }}
{{- $wanted := int .Values.server.replicas }}
{{- $checksum := include "quorate.podChecksum" (list . "server") }}

{{- /* A stopped server may vote until autopilot has removed it. Only the deletion of its claim tells that this is over. */}}
{{- $claims := 0 }}
{{- range (lookup "v1" "PersistentVolumeClaim" $namespace "").items }}
{{- if and (regexMatch (printf "^data-%s-[0-9]+$" $name) .metadata.name) (not .metadata.deletionTimestamp) }}
{{- $claims = add1 $claims }}
{{- end }}
{{- end }}
{{- $running := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" $namespace $name) }}
{{- $current := $running | default $claims | int }}

{{- $ready := 0 }}
{{- $down := list }}
{{- $restarts := false }}
{{- $restartsBesideDown := false }}
{{- range until (min $current $wanted | int) }}
{{- $pod := lookup "v1" "Pod" $namespace (printf "%s-%d" $name .) }}
{{- $isReady := false }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = not $pod.metadata.deletionTimestamp }}{{ end }}
{{- end }}
{{- if not $isReady }}
{{- $down = append $down (printf "%s-%d" $name .) }}
{{- else }}
{{- $ready = add1 $ready }}
{{- if ne (dig "metadata" "annotations" "checksum/pod" "" $pod) $checksum }}
{{- $restarts = true }}
{{- $restartsBesideDown = not (empty $down) }}
{{- end }}
{{- end }}
{{- end }}

{{- $override := "server.checkUpgrades=false skips this check" }}
{{- if lt $wanted $current }}
{{- $voters := max $current $claims }}
{{- $majority := add1 (div $voters 2) }}
{{- if lt $wanted 3 }}
{{- fail (printf "server.replicas cannot go from %d to %d, because autopilot keeps three voters. Restore a backup into a new release instead. If the cluster has never had a leader, %s" $current $wanted $override) }}
{{- else if and (lt $wanted $majority) (gt $claims $current) }}
{{- fail (printf "%d servers are no majority of the %d that have volumes. Once `quorate operator raft list-peers` no longer shows the servers that were stopped earlier, delete their PersistentVolumeClaims, and upgrade again" $wanted $voters) }}
{{- else if lt $wanted $majority }}
{{- fail (printf "%d servers are no majority of %d: lower server.replicas to %d first" $wanted $voters $majority) }}
{{- else if and $running (lt $ready $majority) }}
{{- fail (printf "without the surplus servers, the cluster would have no majority: repair %s first. If the cluster has never had a leader, %s" (join ", " $down) $override) }}
{{- else if and $restarts (eq $ready $majority) }}
{{- fail "this upgrade stops the surplus servers and restarts another one at once, which costs the majority: change server.replicas in an upgrade of its own" }}
{{- end }}
{{- else if and $restartsBesideDown (eq $ready (add1 (div $current 2))) }}
{{- fail (printf "this upgrade restarts a server that the majority needs: repair %s first. If the repair needs this upgrade, %s, and you must then delete the pods that are not ready" (join ", " $down) $override) }}
{{- end }}
{{- end }}
