{{- /* The user's affinity, with the chart's rule for machines added. */}}
{{- define "raftkv.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "raftkv.selector" . | fromYaml)) }}
{{- if ne .Values.antiAffinity "required" }}
  {{- $term = dict "weight" 100 "podAffinityTerm" $term }}
{{- end }}
{{- $kind := printf "%sDuringSchedulingIgnoredDuringExecution" (.Values.antiAffinity | default "preferred") }}
{{- $_ := set $anti $kind (prepend (get $anti $kind | default list) $term) }}
{{- set $affinity "podAntiAffinity" $anti | toYaml }}
{{- end }}

{{- /* The chart's constraint for zones, unless the user has one, and the user's constraints. Empty if there are none. */}}
{{- define "raftkv.topologySpread" -}}
{{- $mode := .Values.zoneSpread | default "preferred" }}
{{- $zone := dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" }}
{{- if eq $mode "required" }}
  {{- /* Without minDomains, pods in one or two zones would count as evenly spread. */}}
  {{- $zone = merge (dict "whenUnsatisfiable" "DoNotSchedule" "minDomains" (min .Values.replicas 3)) $zone }}
{{- end }}
{{- $all := deepCopy (.Values.topologySpreadConstraints | default list) }}
{{- range $all }}
  {{- if ne .topologyKey $zone.topologyKey }}
  {{- else if eq $mode "required" }}
    {{- fail "zoneSpread: required cannot be combined with a zone constraint in topologySpreadConstraints" }}
  {{- else }}
    {{- $mode = "none" }}
  {{- end }}
{{- end }}
{{- if ne $mode "none" }}
  {{- $all = prepend $all $zone }}
{{- end }}
{{- range $all }}
  {{- if not (hasKey . "labelSelector") }}
    {{- $_ := set . "labelSelector" (dict "matchLabels" (include "raftkv.selector" $ | fromYaml)) }}
  {{- end }}
{{- end }}
{{- with $all }}{{ toYaml . }}{{ end }}
{{- end }}
