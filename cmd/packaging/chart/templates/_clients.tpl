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
    {{- range lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "template" "spec" "containers" list }}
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
