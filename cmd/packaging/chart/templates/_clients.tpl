{{- /*
The kind of clients that several groups serve: plain or cluster. The values of a release that has grown look like those
of one that has always redirected, so without .Values.clients the running StatefulSet decides.
*/}}
{{- define "raftkv.clients" -}}
{{- $settings := .Values.settings | default dict }}
{{- if .Values.clients }}
  {{- .Values.clients }}
{{- else if eq (get $settings "follower-mode" | toString) "redirect" -}}
  cluster
{{- else if eq (get $settings "cross-slot" | toString) "split" -}}
  plain
{{- else }}
  {{- $clients := "cluster" }}
  {{- if .Release.IsUpgrade }}
    {{- $pod := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "template" dict }}
    {{- if not $pod }}
      {{- /* While the volumes grow, the pods run without their StatefulSet. */}}
      {{- $pod = lookup "v1" "Pod" .Release.Namespace (printf "%s-0" .Release.Name) }}
    {{- end }}
    {{- range dig "spec" "containers" list $pod }}
      {{- range .env }}
        {{- if and (eq .name "RAFTKV_FOLLOWER_MODE") (eq (.value | toString) "forward") }}
          {{- $clients = "plain" }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- $clients }}
{{- end }}
{{- end }}
