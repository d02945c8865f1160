{{/* Stops values that the schema admits, but that would break the cluster or have no effect. These
checks need no API server. */}}
{{- define "millrace.checkValues" -}}
  {{- include "millrace.checkBrokerCount" . -}}
  {{- include "millrace.checkReplicationFactors" . -}}
  {{- include "millrace.checkUser" (.podSecurityContext | default dict) -}}

  {{- range .extraArgs -}}
    {{- include "millrace.checkExtraArg" . -}}
  {{- end -}}
  {{- range .extraEnv -}}
    {{- include "millrace.checkExtraVariable" (toString .name) -}}
  {{- end -}}
  {{- range .extraVolumes -}}
    {{- include "millrace.checkExtraVolume" (toString .name) -}}
  {{- end -}}
  {{- range .extraVolumeMounts -}}
    {{- include "millrace.checkExtraMount" (toString .mountPath) -}}
  {{- end -}}
{{- end -}}

{{/* The flags and the settings that decide a broker's identity, addresses and data directory. */}}
{{- define "millrace.reservedFlags" -}}
node-id data-dir join advertise rpc-advertise kafka-addr rpc-addr http-addr http-tls
{{- end -}}
{{- define "millrace.reservedSettings" -}}
node.id broker.id log.dir log.dirs listeners advertised.listeners
{{- end -}}

{{/* Fails for two brokers, and for a permission to scale down that is left from an earlier upgrade. */}}
{{- define "millrace.checkBrokerCount" -}}
  {{- $replicas := int .replicas -}}
  {{- if eq $replicas 2 -}}
    {{- fail "replicas is 2, but a majority of two is both, so writes would stop whenever either broker restarts: use 3, or 1 for a trial" -}}
  {{- end -}}

  {{- $namesANumber := and .allowScaleDown (not (kindIs "bool" .allowScaleDown)) -}}
  {{- if and $namesANumber (ne (int .allowScaleDown) $replicas) -}}
    {{- fail (printf "allowScaleDown is %d, but replicas is %d: if it is left from an earlier upgrade, set it to false" (int .allowScaleDown) $replicas) -}}
  {{- end -}}
{{- end -}}

{{/* Fails for a replication factor above the number of brokers. The pods would be ready, but the
topics that use it, such as that of the consumer groups, could not be created. */}}
{{- define "millrace.checkReplicationFactors" -}}
  {{- $settings := dict -}}
  {{- include "millrace.flatten" (dict "from" .config "into" $settings "prefix" "") -}}
  {{- range .extraArgs -}}
    {{- $setting := include "millrace.settingInArg" . | splitn "=" 2 -}}
    {{- $_ := set $settings $setting._0 $setting._1 -}}
  {{- end -}}

  {{- $replicas := int .replicas -}}
  {{- range $key := list "default.replication.factor" "offsets.topic.replication.factor" "transaction.state.log.replication.factor" -}}
    {{- $factor := get $settings $key | int -}}
    {{- if gt $factor $replicas -}}
      {{- fail (printf "%s is %d, but replicas is %d, so topics could not be created: leave the setting out, and it follows the number of brokers" $key $factor $replicas) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Fails for a volume with the name of the claims' template. Kubernetes would silently mount the
broker's own volume in its place. The API server refuses other names that are taken. */}}
{{- define "millrace.checkExtraVolume" -}}
  {{- if eq . "data" -}}
    {{- fail "extraVolumes: data is the name of the broker's own volume, which storage describes: choose another name" -}}
  {{- end -}}
{{- end -}}

{{/* Fails for a podSecurityContext that asks for root while the chart's runAsNonRoot holds. Only
the node would notice, and not start the container. */}}
{{- define "millrace.checkUser" -}}
  {{- $asksForRoot := eq (toJson .runAsUser) "0" -}}
  {{- $allowsRoot := eq (toJson .runAsNonRoot) "false" -}}
  {{- if and $asksForRoot (not $allowsRoot) -}}
    {{- fail "podSecurityContext.runAsUser is 0, but the chart sets runAsNonRoot, so no container would start: choose another user, or set podSecurityContext.runAsNonRoot=false" -}}
  {{- end -}}
{{- end -}}

{{/* Prints an argument without the flag for settings. A setting follows its flag in the same
argument, or is the next one. */}}
{{- define "millrace.settingInArg" -}}
  {{- regexReplaceAll "^(--broker-config=|-c=?)" . "" -}}
{{- end -}}

{{/* Fails for an argument that overrides one of the chart's, or that is really two. */}}
{{- define "millrace.checkExtraArg" -}}
  {{- if regexMatch "^-[a-z-]+ " . -}}
    {{- fail (printf "extraArgs: %q would be a single argument: join the flag and its value with =" .) -}}
  {{- end -}}

  {{- $flag := splitList "=" . | first -}}
  {{- range include "millrace.reservedFlags" . | splitList " " -}}
    {{- if eq $flag (print "--" .) -}}
      {{- fail (printf "extraArgs: the chart sets %s for each pod: leave it out" $flag) -}}
    {{- end -}}
  {{- end -}}

  {{- $key := include "millrace.settingInArg" . | splitList "=" | first -}}
  {{- if has $key (include "millrace.reservedSettings" . | splitList " ") -}}
    {{- fail (printf "extraArgs: the chart sets %s for each pod: leave it out" $key) -}}
  {{- end -}}
{{- end -}}

{{/* Fails for the name of a variable that overrides one of the chart's, or that only Kafka's images read. */}}
{{- define "millrace.checkExtraVariable" -}}
  {{- $reserved := list "POD" "INDEX" -}}
  {{- range include "millrace.reservedFlags" . | splitList " " -}}
    {{- $reserved = append $reserved (print "MILLRACE_" . | replace "-" "_" | upper) -}}
  {{- end -}}
  {{- if has . $reserved -}}
    {{- fail (printf "extraEnv: the chart sets %s for each pod: leave it out" .) -}}
  {{- end -}}

  {{- if hasPrefix "KAFKA_" . -}}
    {{- fail (printf "extraEnv: %s would have no effect, since variables that begin with KAFKA_ are not read: put settings under config, such as num.partitions: 6" .) -}}
  {{- end -}}
{{- end -}}

{{/* Fails for a mount's path that would take data off the broker's volume. */}}
{{- define "millrace.checkExtraMount" -}}
  {{- $folder := print (clean .) "/" -}}
  {{- if hasPrefix "/var/lib/millrace/" $folder -}}
    {{- fail (printf "extraVolumeMounts: %s would hide data on the broker's volume: mount it outside /var/lib/millrace" .) -}}
  {{- end -}}
{{- end -}}
