{{/* Stops an install or upgrade that would hang or do harm, before it changes anything. The checks
ask the API server, so "helm template" passes them all. .root is the chart's context, and
.annotations are those that the StatefulSet is about to get. */}}
{{- define "millrace.check" -}}
  {{- $name := include "millrace.name" .root -}}
  {{- $namespace := .root.Release.Namespace -}}
  {{- $live := lookup "apps/v1" "StatefulSet" $namespace $name -}}

  {{- /* Each check gets these. live is empty before the first install, and so is before. */ -}}
  {{- $facts := dict
    "values" .root.Values
    "release" .root.Release
    "name" $name
    "namespace" $namespace
    "live" $live
    "before" (dig "metadata" "annotations" dict $live)
    "after" .annotations
  -}}

  {{- if not $live -}}
    {{- include "millrace.checkName" $facts -}}
  {{- end -}}
  {{- include "millrace.checkSecrets" $facts -}}
  {{- if .root.Values.security.enabled -}}
    {{- include "millrace.checkSecretKeys" .root -}}
  {{- end -}}
  {{- include "millrace.checkReplicas" $facts -}}

  {{- if hasKey $facts.before "millrace/pod" -}}
    {{- include "millrace.checkSecurity" $facts -}}
    {{- include "millrace.checkCA" $facts -}}
    {{- include "millrace.checkRestart" $facts -}}
    {{- include "millrace.checkStorage" $facts -}}
  {{- end -}}
{{- end -}}

{{/* Fails if the release's brokers run under another name. Helm would delete them, and start an
empty cluster on new volumes. */}}
{{- define "millrace.checkName" -}}
  {{- range (lookup "apps/v1" "StatefulSet" .namespace "").items -}}
    {{- $annotations := dig "metadata" "annotations" dict . -}}
    {{- $sameRelease := eq (get $annotations "meta.helm.sh/release-name") $.release.Name -}}
    {{- /* A parent chart may have several clusters, each under an alias. */ -}}
    {{- $sameChart := eq (get $annotations "millrace/chart") (get $.after "millrace/chart") -}}
    {{- if and $sameRelease $sameChart -}}
      {{- fail (printf "the brokers are named %s, and as %s they would start with new, empty volumes: set fullnameOverride=%s" .metadata.name $.name .metadata.name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Fails if a Secret with a default name is missing, for which the pods would wait without end.
One that the values name may come later, as from cert-manager. */}}
{{- define "millrace.checkSecrets" -}}
  {{- /* Every namespace has this ConfigMap, so without it there is no API server to ask. */ -}}
  {{- $connected := lookup "v1" "ConfigMap" .namespace "kube-root-ca.crt" -}}

  {{- if and .values.security.enabled $connected -}}
    {{- range $kind := list "tls" "admin" -}}
      {{- $value := printf "%sSecret" $kind -}}
      {{- $secret := printf "%s-%s" $.name $kind -}}
      {{- $hasDefaultName := empty (get $.values.security $value) -}}
      {{- $missing := empty (lookup "v1" "Secret" $.namespace $secret) -}}
      {{- if and $hasDefaultName $missing -}}
        {{- fail (printf "namespace %s has no Secret %s. Run: millrace security init secure --kubernetes %s --namespace %s && kubectl apply -f secure/secrets.yaml. If something else will create it, name it in security.%s" $.namespace $secret $.name $.namespace $value) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Fails if a Secret exists, but lacks a key that the pods mount. They would wait without end. */}}
{{- define "millrace.checkSecretKeys" -}}
  {{- $needed := dict
    "tlsSecret" (list "tls.crt" "tls.key" "ca.crt")
    "adminSecret" (list "admin.user" "password")
  -}}

  {{- range $value, $keys := $needed -}}
    {{- $name := include (print "millrace." $value) $ -}}
    {{- $secret := lookup "v1" "Secret" $.Release.Namespace $name -}}
    {{- range $key := $keys -}}
      {{- if and $secret (not (dig "data" $key "" $secret)) -}}
        {{- fail (printf "the Secret %s has no %s, so no pod would start: security.%s needs the keys %s" $name $key $value (join ", " $keys)) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Fails if more brokers would be left without a pod than allowScaleDown permits. */}}
{{- define "millrace.checkReplicas" -}}
  {{- $replicas := int .values.replicas -}}
  {{- $permission := toJson .values.allowScaleDown -}}

  {{- /* The most brokers that the cluster may have had so far. */ -}}
  {{- $mostBefore := $replicas -}}
  {{- if eq $permission "true" -}}
    {{- $mostBefore = add1 $replicas | int -}}
  {{- end -}}

  {{- if eq $permission (toString $replicas) -}}
    {{- /* The permission names this number of brokers, so any number may go. */ -}}
  {{- else if .live -}}
    {{- $running := int .live.spec.replicas -}}
    {{- if gt $running $mostBefore -}}
      {{- fail (printf "replicas would go from %d to %d, which stops brokers that hold data. Run \"millrace cluster decommission NODE\" for each broker from %d on, then set allowScaleDown=%d (true allows removing only one broker)" $running $replicas $replicas $replicas) -}}
    {{- end -}}
  {{- else -}}
    {{- /* An earlier release may have left its volumes. */ -}}
    {{- $claim := printf "data-%s-%d" .name $mostBefore -}}
    {{- if lookup "v1" "PersistentVolumeClaim" .namespace $claim -}}
      {{- fail (printf "replicas is %d, but the volume %s is of a cluster with more brokers. Raise replicas, or delete that claim if its broker was decommissioned" $replicas $claim) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Fails if TLS would be turned on or off, since the first restarted broker could reach no other. */}}
{{- define "millrace.checkSecurity" -}}
  {{- $enabled := get .before "millrace/security" -}}
  {{- if ne $enabled (get .after "millrace/security") -}}
    {{- fail (printf "security.enabled was %s, and brokers with and without TLS cannot reach each other. So %s" $enabled (include "millrace.stopAllAdvice" .)) -}}
  {{- end -}}
{{- end -}}

{{/* Fails if the pods would move to a Secret with other CAs, since old and new pods must trust each
other. A Secret that does not exist yet cannot be compared. */}}
{{- define "millrace.checkCA" -}}
  {{- $oldName := get .before "millrace/tls-secret" -}}
  {{- $newName := get .after "millrace/tls-secret" -}}

  {{- if and .values.security.enabled $oldName (ne $oldName $newName) -}}
    {{- $oldCAs := include "millrace.trustedCAs" (lookup "v1" "Secret" .namespace $oldName) -}}
    {{- $newCAs := include "millrace.trustedCAs" (lookup "v1" "Secret" .namespace $newName) -}}
    {{- if and $oldCAs $newCAs (ne $oldCAs $newCAs) -}}
      {{- fail (printf "the Secrets %s and %s have different CAs, so a restarted broker might reach no other. First put both CAs into ca.crt of both, or %s" $oldName $newName (include "millrace.stopAllAdvice" .)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Prints the certificates in a Secret's ca.crt, whatever their order and line breaks. */}}
{{- define "millrace.trustedCAs" -}}
  {{- $text := dig "data" "ca.crt" "" . | b64dec | nospace -}}
  {{- $certificates := regexFindAll "BEGINCERTIFICATE-----[^-]+" $text -1 -}}
  {{- $certificates | uniq | sortAlpha | join "," -}}
{{- end -}}

{{/* Fails if a rolling restart would never end, or take a second broker down. Kubernetes begins
with the last pod whatever the state of the others, and then waits until that one is ready. */}}
{{- define "millrace.checkRestart" -}}
  {{- $changesPods := ne (get .before "millrace/pod") (get .after "millrace/pod") -}}
  {{- $rolls := and $changesPods (ne .values.updateStrategy "OnDelete") -}}
  {{- $count := min .live.spec.replicas .values.replicas | int -}}
  {{- $allowed := eq (int .values.allowUnreadyRestartAtRevision) (int .release.Revision) -}}

  {{- if and $rolls (gt $count 1) (not $allowed) -}}
    {{- $unready := list -}}
    {{- range $index := until $count -}}
      {{- $pod := printf "%s-%d" $.name $index -}}
      {{- if not (include "millrace.isReady" (lookup "v1" "Pod" $.namespace $pod)) -}}
        {{- $unready = append $unready $pod -}}
      {{- end -}}
    {{- end -}}

    {{- $last := printf "%s-%d" .name (sub $count 1) -}}
    {{- if eq (len $unready) $count -}}
      {{- fail (printf "no broker is ready, so a rolling restart would wait at %s for the others. Unless they are just starting, %s" $last (include "millrace.stopAllAdvice" .)) -}}
    {{- end -}}

    {{- /* If only the last pod is not ready, as after a bad setting, replacing it is the repair. */ -}}
    {{- $othersUnready := without $unready $last -}}
    {{- if $othersUnready -}}
      {{- fail (printf "this upgrade restarts %s while %s is not ready, so partitions could lose their majority. Wait or repair that first, or set allowUnreadyRestartAtRevision=%d" $last (first $othersUnready) .release.Revision) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Fails if the volumes' template would change, which Kubernetes forbids without saying what to do. */}}
{{- define "millrace.checkStorage" -}}
  {{- $class := get .before "millrace/storage-class" -}}
  {{- if ne $class (get .after "millrace/storage-class") -}}
    {{- fail (printf "storage.class was %q, and a volume cannot change its class: set it back" $class) -}}
  {{- end -}}

  {{- /* Once the StatefulSet is deleted, there is nothing to check another change against. */ -}}
  {{- $size := get .before "millrace/storage-size" -}}
  {{- if ne $size (get .after "millrace/storage-size") -}}
    {{- fail (printf "storage.size was %s, and a StatefulSet cannot change it. To grow the volumes, raise the request of each claim data-%s-N, run \"kubectl delete statefulset %s -n %s --cascade=orphan\", which leaves the pods running, and upgrade again with no other change" $size .name .name .namespace) -}}
  {{- end -}}
{{- end -}}

{{- define "millrace.stopAllAdvice" -}}
stop them all with "kubectl delete statefulset {{ .name }} -n {{ .namespace }} --cascade=foreground", which keeps the volumes, and upgrade again
{{- end -}}

{{/* Prints "true" for a pod that is ready and not being deleted, and otherwise nothing. */}}
{{- define "millrace.isReady" -}}
  {{- if not (dig "metadata" "deletionTimestamp" "" .) -}}
    {{- range dig "status" "conditions" list . -}}
      {{- if and (eq .type "Ready") (eq .status "True") }}true{{ end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
