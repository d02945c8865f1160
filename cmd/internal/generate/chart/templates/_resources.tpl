{{/* The resources of a broker as JSON, with the memory limit that limitMemory asks for. A fixed limit
in values.yaml would not do, because Kubernetes rejects a pod whose request is above its limit. */}}
{{- define "millrace.brokerResources" -}}
  {{- $resources := .Values.resources | default dict | deepCopy -}}
  {{- $requests := $resources.requests | default dict -}}
  {{- $limits := $resources.limits | default dict -}}

  {{- /* A pod without a request gets no limit, since Kubernetes would then request that much. */ -}}
  {{- if and .Values.limitMemory $requests.memory (not $limits.memory) -}}
    {{- $_ := set $limits "memory" (include "millrace.memoryLimit" $requests.memory) -}}
    {{- $_ := set $resources "limits" $limits -}}
  {{- end -}}
  {{- toJson $resources -}}
{{- end -}}

{{/* The memory limit for a request: the same, but at least 2Gi. A small request is often chosen only
to fit a pod onto a node, and as a limit it would have the broker killed. */}}
{{- define "millrace.memoryLimit" -}}
  {{- $request := include "millrace.text" (dict "key" "resources.requests.memory" "value" .) -}}
  {{- $bytesPerUnit := dict
    "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
    "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60
  -}}
  {{- $unit := regexFind "[A-Za-z]+$" $request -}}
  {{- $bytes := mulf (trimSuffix $unit $request) (get $bytesPerUnit $unit) -}}

  {{- if lt $bytes (mulf 2 $bytesPerUnit.Gi) -}}
    2Gi
  {{- else -}}
    {{- $request -}}
  {{- end -}}
{{- end -}}
