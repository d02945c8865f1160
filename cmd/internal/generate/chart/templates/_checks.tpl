{{/* Stops an install or upgrade that would hang or do harm, before it changes anything. The checks
ask the API server, so "helm template" passes them all. .root is the chart's context, and
.annotations are those that the StatefulSet is about to get. */}}
{{- define "millrace.check" -}}
  {{- $root := .root -}}
  {{- $name := include "millrace.name" $root -}}
  {{- $namespace := $root.Release.Namespace -}}
  {{- $live := lookup "apps/v1" "StatefulSet" $namespace $name -}}
  {{- $facts := dict "root" $root "values" $root.Values "name" $name "namespace" $namespace "live" $live -}}

  {{- include "millrace.checkSecrets" $facts -}}
  {{- include "millrace.checkReplicas" $facts -}}

  {{- $before := dig "metadata" "annotations" dict $live -}}
  {{- if hasKey $before "millrace/pod" -}}
    {{- $_ := set $facts "before" $before -}}
    {{- $_ := set $facts "after" .annotations -}}
    {{- include "millrace.checkStorage" $facts -}}
    {{- include "millrace.checkSecurity" $facts -}}
    {{- include "millrace.checkRestart" $facts -}}
  {{- end -}}
{{- end -}}

{{/* Fails if a Secret with a default name is missing, for which the pods would wait without end.
One that the values name may come later, as from cert-manager. */}}
{{- define "millrace.checkSecrets" -}}
  {{- /* Every namespace has this ConfigMap, so without it there is no API server to ask. */ -}}
  {{- if and .values.security.enabled (lookup "v1" "ConfigMap" .namespace "kube-root-ca.crt") -}}
    {{- range $kind := list "tls" "admin" -}}
      {{- $value := printf "%sSecret" $kind -}}
      {{- $secret := printf "%s-%s" $.name $kind -}}
      {{- if not (or (get $.values.security $value) (lookup "v1" "Secret" $.namespace $secret)) -}}
        {{- fail (printf "namespace %s has no Secret %s. Run: millrace security init secure --kubernetes %s --namespace %s && kubectl apply -f secure/secrets.yaml. If something else will create it, name it in security.%s" $.namespace $secret $.name $.namespace $value) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Fails if brokers that may hold replicas would be left without a pod. */}}
{{- define "millrace.checkReplicas" -}}
  {{- $replicas := int .values.replicas -}}
  {{- $advice := printf "Run \"millrace cluster decommission NODE\" for each broker from %d on, then set allowScaleDown=true" $replicas -}}
  {{- $claim := printf "data-%s-%d" .name $replicas -}}

  {{- if .values.allowScaleDown -}}
  {{- else if .live -}}
    {{- if lt $replicas (int .live.spec.replicas) -}}
      {{- fail (printf "replicas would go from %d to %d, which stops brokers that hold data. %s" (int .live.spec.replicas) $replicas $advice) -}}
    {{- end -}}
  {{- else if lookup "v1" "PersistentVolumeClaim" .namespace $claim -}}
    {{- /* An earlier release has left its volumes. */ -}}
    {{- fail (printf "replicas is %d, but the volume %s is of a cluster with more brokers. Raise replicas, or delete that claim if its broker was decommissioned" $replicas $claim) -}}
  {{- end -}}
{{- end -}}

{{/* Fails if the volumes' template would change, which Kubernetes forbids without saying what to do. */}}
{{- define "millrace.checkStorage" -}}
  {{- $class := get .before "millrace/storage-class" -}}
  {{- if ne $class (get .after "millrace/storage-class") -}}
    {{- fail (printf "storage.class was %q, and a volume cannot change its class: set it back" $class) -}}
  {{- end -}}

  {{- $size := get .before "millrace/storage-size" -}}
  {{- if ne $size .values.storage.size -}}
    {{- fail (printf "storage.size was %s, and a StatefulSet cannot change it. To grow the volumes, raise the request of each claim data-%s-N, run \"kubectl delete statefulset %s -n %s --cascade=orphan\", which leaves the pods running, and upgrade again" $size .name .name .namespace) -}}
  {{- end -}}
{{- end -}}

{{/* Fails if TLS would be turned on or off, since the first restarted broker could reach no other. */}}
{{- define "millrace.checkSecurity" -}}
  {{- if ne (get .before "millrace/security") (get .after "millrace/security") -}}
    {{- fail (printf "security.enabled was %s, and brokers with and without TLS cannot reach each other. Stop them all with \"kubectl delete statefulset %s -n %s --cascade=foreground\", which keeps the volumes, and upgrade again" (get .before "millrace/security") .name .namespace) -}}
  {{- end -}}
{{- end -}}

{{/* Fails if a rolling restart would never end, or take a second broker down. Kubernetes begins
with the last pod whatever the state of the others, and then waits until that one is ready. */}}
{{- define "millrace.checkRestart" -}}
  {{- $restarts := ne (get .before "millrace/pod") (get .after "millrace/pod") -}}
  {{- $count := min .live.spec.replicas .values.replicas | int -}}
  {{- if and $restarts (gt $count 1) (not .values.allowUnreadyRestart) -}}
    {{- $unready := list -}}
    {{- range $index := until $count -}}
      {{- $pod := printf "%s-%d" $.name $index -}}
      {{- if not (include "millrace.isReady" (lookup "v1" "Pod" $.namespace $pod)) -}}
        {{- $unready = append $unready $pod -}}
      {{- end -}}
    {{- end -}}

    {{- $last := printf "%s-%d" .name (sub $count 1) -}}
    {{- if eq (len $unready) $count -}}
      {{- fail (printf "no broker is ready, so a rolling restart would wait at %s for the others. Unless they are just starting, stop them all with \"kubectl delete statefulset %s -n %s --cascade=foreground\", which keeps the volumes, and upgrade again" $last .name .namespace) -}}
    {{- end -}}

    {{- /* If only the last pod is not ready, as after a bad setting, replacing it is the repair. */ -}}
    {{- with without $unready $last -}}
      {{- fail (printf "this upgrade restarts %s while %s is not ready, so partitions could lose their majority. Wait or repair that first, or set allowUnreadyRestart=true" $last (first .)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Prints "true" for a pod that is ready and not being deleted, and otherwise nothing. */}}
{{- define "millrace.isReady" -}}
  {{- if not (dig "metadata" "deletionTimestamp" "" .) -}}
    {{- range dig "status" "conditions" list . -}}
      {{- if and (eq .type "Ready") (eq .status "True") }}true{{ end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
