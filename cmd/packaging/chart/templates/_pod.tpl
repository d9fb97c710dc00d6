{{- /* The spec of a node's pod. With .tools, it is a pod that has a node's settings and secrets, but no data. */}}
{{- define "raftkv.pod" -}}
{{- $host := include "raftkv.podHost" . }}
{{- /* helm upgrade --reuse-values omits the defaults of values that the earlier chart lacks. */}}
{{- $encryption := .Values.encryption | default dict }}
{{- if and (not $encryption.secretName) (ne ($encryption.key | default "keys") "keys") }}
  {{- fail "encryption.key needs encryption.secretName: it names an entry of that secret" }}
{{- end }}
{{- $settings := deepCopy (.Values.settings | default dict) }}
{{- if gt (int .Values.groups) 1 }}
  {{- /* Also on install, because helm template cannot tell an install from an upgrade. */}}
  {{- if not (has (get $settings "cross-slot" | toString) (list "refuse" "split")) }}
    {{- fail "groups: with several groups, a command cannot use keys of several slots. Check your application first (raftkv help sharding), then set settings.cross-slot=refuse or split, and clients=plain unless all clients have cluster support" }}
  {{- end }}
  {{- range list "group" "home" }}
    {{- if get $settings . }}
      {{- fail (printf "settings.%s cannot be combined with several groups" .) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if and (eq (.Values.clients | toString) "plain") (eq (get $settings "follower-mode" | toString) "redirect") }}
  {{- fail "clients=plain cannot be combined with settings.follower-mode=redirect" }}
{{- end }}
{{- if or .Values.clients (gt (int .Values.groups) 1) }}
  {{- $_ := set $settings "follower-mode" (eq (include "raftkv.clients" .) "plain" | ternary "forward" "redirect") }}
{{- end }}
{{- with include "raftkv.serviceAccount" . }}
serviceAccountName: {{ quote . }}
{{- end }}
automountServiceAccountToken: {{ (.Values.serviceAccount | default dict).automountToken | default false }}
# A service named raftkv would set variables that look like settings.
enableServiceLinks: false
# The wait in preStop counts towards this.
terminationGracePeriodSeconds: {{ add (int .Values.safeToStopWaitSeconds) 30 }}
securityContext:
  runAsNonRoot: true
  {{- $user := .Values.userID | default 65532 }}
  {{- if ne (toString $user) "assigned" }}
  runAsUser: {{ int $user }}
  runAsGroup: {{ int $user }}
  fsGroup: {{ int $user }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- if .tools }}
affinity: {{- pick (.Values.affinity | default dict) "nodeAffinity" | toYaml | nindent 2 }}
{{- else }}
affinity: {{- include "raftkv.affinity" . | nindent 2 }}
{{- with include "raftkv.topologySpread" . }}
topologySpreadConstraints: {{- nindent 2 . }}
{{- end }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
containers:
  - name: raftkv
    image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    # The settings are variables and not flags, so that the probes see them too.
    env:
      {{- if .tools }}
      {{- /* The name selects a certificate. A process in maintenance never acts as that node. */}}
      - {name: POD_NAME, value: "{{ .Release.Name }}-0"}
      - {name: RAFTKV_MAINTENANCE, value: "$(POD_NAME)"}
      {{- else }}
      - name: POD_NAME
        valueFrom: {fieldRef: {fieldPath: metadata.name}}
      - name: RAFTKV_MAINTENANCE
        valueFrom:
          configMapKeyRef: {name: {{ .Release.Name }}-maintenance, key: pods, optional: true}
      {{- end }}
      - {name: RAFTKV_NODE_ID, value: "$(POD_NAME)"}
      - {name: RAFTKV_RAFT_ADDR, value: "0.0.0.0:8000"}
      - {name: RAFTKV_METRICS_ADDR, value: "0.0.0.0:9121"}
      - {name: RAFTKV_RAFT_ADVERTISE, value: "{{ $host }}:8000"}
      - {name: RAFTKV_RESP_ADVERTISE, value: "{{ $host }}:6379"}
      - {name: RAFTKV_HTTP_ADVERTISE, value: "{{ $host }}:8080"}
      {{- with include "raftkv.joinEnv" . | trim }}{{ nindent 6 . }}{{ end }}
      - name: RAFTKV_REQUIREPASS
        valueFrom:
          secretKeyRef: {name: {{ quote .Values.password.secretName }}, key: {{ quote .Values.password.key }}}
      {{- if .Values.tls.secretName }}
      - {name: RAFTKV_TLS_CA_CERT_FILE, value: "/tls/{{ .Values.tls.caKey }}"}
      - {name: RAFTKV_TLS_CERT_FILE, value: "/tls/{{ .Values.tls.certKey }}"}
      - {name: RAFTKV_TLS_KEY_FILE, value: "/tls/{{ .Values.tls.keyKey }}"}
      {{- else }}
      - {name: RAFTKV_INSECURE_RAFT, value: "yes"}
      {{- end }}
      {{- if $encryption.secretName }}
      - {name: RAFTKV_ENCRYPTION_KEY_FILE, value: /encryption/keys}
      {{- end }}
      {{- with include "raftkv.s3Env" . | trim }}{{ nindent 6 . }}{{ end }}
      {{- range $name, $value := $settings }}
      - name: RAFTKV_{{ $name | upper | replace "-" "_" }}
        {{- /* Helm would print a large number as 1e+09. */}}
        value: {{ and (kindIs "float64" $value) (eq (floor $value) (float64 $value)) | ternary (int64 $value) $value | quote }}
      {{- end }}
      {{- with .Values.env }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    {{- if not .tools }}
    ports:
      - {name: redis, containerPort: 6379}
      - {name: http, containerPort: 8080}
      - {name: raft, containerPort: 8000}
      - {name: metrics, containerPort: 9121}
    # A pod keeps running while the cluster needs it for its quorum. A hook cannot veto the stop,
    # so after the wait it stops anyway.
    lifecycle:
      preStop:
        exec: {command: [/usr/bin/raftkv, health, --safe-to-stop, --wait, "{{ int .Values.safeToStopWaitSeconds }}s"]}
    # A node is alive while it loads its data, and without a majority.
    startupProbe:
      exec: {command: [/usr/bin/raftkv, health]}
      periodSeconds: 2
      timeoutSeconds: 5
      failureThreshold: 1800
    livenessProbe:
      exec: {command: [/usr/bin/raftkv, health]}
      periodSeconds: 10
      timeoutSeconds: 5
      # During its promotion, a learner closes its ports while it writes and loads a snapshot.
      failureThreshold: {{ empty .Values.learnersOf | ternary 6 60 }}
      # A node that hangs cannot answer preStop either.
      terminationGracePeriodSeconds: 30
    # Ready means caught up, with its search indexes, and, unless it is a learner, a voter.
    # An election finishes before three probes fail.
    readinessProbe:
      exec: {command: [/usr/bin/raftkv, health, {{ empty .Values.learnersOf | ternary "--voter" "--ready" }}]}
      periodSeconds: 3
      timeoutSeconds: 5
      failureThreshold: 3
    {{- end }}
    resources: {{- toYaml .Values.resources | nindent 6 }}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
    volumeMounts:
      - {name: data, mountPath: /var/lib/raftkv}
      - {name: tmp, mountPath: /tmp}
      {{- if .Values.tls.secretName }}
      - {name: tls, mountPath: /tls, readOnly: true}
      {{- end }}
      {{- if $encryption.secretName }}
      - {name: encryption, mountPath: /encryption, readOnly: true}
      {{- end }}
      {{- if include "raftkv.mountsToken" . }}
      - {name: s3-token, mountPath: /s3-token, readOnly: true}
      {{- end }}
      {{- with .Values.extraVolumeMounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
volumes:
  - {name: tmp, emptyDir: {}}
  {{- if .tools }}
  - {name: data, emptyDir: {}}
  {{- end }}
  {{- if .Values.tls.secretName }}
  - name: tls
    secret: {secretName: {{ quote .Values.tls.secretName }}, defaultMode: 288} # 0440
  {{- end }}
  {{- if $encryption.secretName }}
  - name: encryption
    secret:
      secretName: {{ quote $encryption.secretName }}
      items: [{key: {{ $encryption.key | default "keys" | quote }}, path: keys}]
      defaultMode: 288 # 0440: root owns the file, and the node reads it through fsGroup
  {{- end }}
  {{- if include "raftkv.mountsToken" . }}
  - name: s3-token
    projected:
      sources:
        - serviceAccountToken: {path: token, audience: {{ .Values.s3.tokenAudience | default "sts.amazonaws.com" | quote }}}
  {{- end }}
  {{- with .Values.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
