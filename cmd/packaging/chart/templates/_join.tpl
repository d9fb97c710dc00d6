{{- /* The host name at which peers and redirected clients reach a pod. */}}
{{- define "raftkv.podHost" -}}
$(POD_NAME).{{ .Values.advertiseDomain | default (include "raftkv.nodes" .) }}
{{- end }}

{{- /* The variables with which a pod finds its group, and a group the home group. */}}
{{- define "raftkv.joinEnv" -}}
{{- $home := printf "%s:8000" (include "raftkv.nodes" (omit . "group")) }}
{{- if .Values.learnersOf }}
  {{- $name := .group | default "home" }}
  {{- $voters := get .Values.learnersOf $name }}
  {{- if not $voters }}
    {{- fail (printf "learnersOf.%s must list the Raft addresses of that group's voters" $name) }}
  {{- else if gt (len .Values.learnersOf) (int (.Values.groups | default 1)) }}
    {{- fail "learnersOf names more groups than the release has: raise groups" }}
  {{- else if and .Values.networkPolicy (not .Values.networkPolicyPeers) }}
    {{- fail "learnersOf needs networkPolicyPeers, or the voters cannot reach the learners" }}
  {{- end }}
- {name: RAFTKV_LEARNER, value: "yes"}
- {name: RAFTKV_JOIN, value: {{ join "," $voters | quote }}}
{{- else if gt (int .Values.replicas) 1 }}
- {name: RAFTKV_JOIN, value: "{{ include "raftkv.nodes" . }}:8000,expect={{ int .Values.replicas }}"}
{{- end }}
{{- if .group }}
- {name: RAFTKV_GROUP, value: {{ .group }}}
- {name: RAFTKV_HOME, value: {{ quote $home }}}
{{- end }}
{{- end }}
