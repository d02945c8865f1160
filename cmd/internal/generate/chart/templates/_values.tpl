{{/* Prints .value: a number without an exponent, and a list with commas. .key names it in an error. */}}
{{- define "millrace.text" -}}
  {{- if kindIs "string" .value -}}
    {{- .value -}}
  {{- else if kindIs "slice" .value -}}
    {{- range $i, $item := .value -}}
      {{- if $i }},{{ end -}}
      {{- include "millrace.text" (dict "key" $.key "value" $item) -}}
    {{- end -}}
  {{- else -}}
    {{- /* Helm reads a file's numbers as floats, which are exact only up to 15 digits. */ -}}
    {{- $has16DigitsOrExponent := regexMatch "^-?[0-9]{16}|e\\+" (toJson .value) -}}
    {{- if and (kindIs "float64" .value) $has16DigitsOrExponent -}}
      {{- fail (printf "%s: Helm rounds a number of this size: put it in quotes" .key) -}}
    {{- end -}}
    {{- /* Without toJson, 1209600000 would be printed as 1.2096e+09. */ -}}
    {{- toJson .value -}}
  {{- end -}}
{{- end -}}

{{/* Prints a text for a container's args or env, in which Kubernetes would expand $(NAME) and $$. */}}
{{- define "millrace.literal" -}}
  {{- replace "$" "$$" . | quote -}}
{{- end -}}

{{/* Copies the map .from into the map .into, and joins the keys of nested maps with dots. That
undoes what --set does to a key such as log.retention.ms. */}}
{{- define "millrace.flatten" -}}
  {{- range $key, $value := .from -}}
    {{- $joined := print $.prefix $key -}}
    {{- if kindIs "map" $value -}}
      {{- include "millrace.flatten" (dict "from" $value "into" $.into "prefix" (print $joined ".")) -}}
    {{- else if and (hasKey $.into $joined) (ne (toJson $value) (get $.into $joined | toJson)) -}}
      {{- /* With --reuse-values either may be the newer one. */ -}}
      {{- fail (printf "%s has two values, since --set splits a key at its dots: to override a file's value, write the key as '%s'" $joined (replace "." `\.` $joined)) -}}
    {{- else -}}
      {{- $_ := set $.into $joined $value -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
