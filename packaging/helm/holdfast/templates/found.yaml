{{- /*
Pods that are all empty wait for `holdfast found`, which this job runs once. It is no hook, because
`helm install --wait` runs hooks only when the pods are ready, and Argo CD runs them at each sync.
*/}}
{{- define "holdfast.foundLabels" -}}
{{- /* Its name differs from the servers', so that their services do not select this pod. */}}
{{- merge (dict "app.kubernetes.io/name" "holdfast-found") (include "holdfast.labels" . | fromYaml) | toJson }}
{{- end }}

{{- /* With `helm template`, any change here makes a new job, so it uses as few values as it can. */}}
{{- define "holdfast.foundSpec" -}}
backoffLimit: 1000
template:
  metadata:
    labels: {{ include "holdfast.foundLabels" . }}
  spec:
    restartPolicy: OnFailure
    automountServiceAccountToken: false
    enableServiceLinks: false
    securityContext: {{ toJson .Values.podSecurityContext }}
    {{- range $key := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
    {{- with get $.Values $key }}
    {{ $key }}: {{ toJson . }}
    {{- end }}
    {{- end }}
    containers:
      - name: found
        image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [holdfast]
        args:
          - found
          - --host={{ include "holdfast.name" . }}-1.{{ include "holdfast.domain" . }}
          - --seconds=3600
          {{- if .Values.tlsSecret }}
          - --cacert=/tls/ca.crt
          - --cert=/tls/tls.crt
          - --key=/tls/tls.key
          {{- if include "holdfast.ignoresNames" . }}
          - --no-check-names
          {{- end }}
          {{- end }}
        env:
          - name: HOLDFAST_PASSWORD
            valueFrom: {secretKeyRef: {name: {{ include "holdfast.secret" . | quote }}, key: password}}
        resources:
          requests: {cpu: 50m, memory: 128Mi}
          limits: {cpu: 250m, memory: 128Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
    {{- with .Values.tlsSecret }}
        volumeMounts:
          - {name: tls, mountPath: /tls, readOnly: true}
    volumes:
      - name: tls
        secret: {secretName: {{ quote . }}, defaultMode: 288}  # 0440
    {{- end }}
{{- end }}

{{- $name := include "holdfast.name" . }}
{{- $spec := "" }}
{{- /* Unless told otherwise, only a Helm that can tell a new release from an old one founds it. */}}
{{- if kindIs "bool" .Values.found | ternary .Values.found (include "holdfast.canLookUp" .) }}
  {{- /* Release.IsInstall would miss a subchart that an upgrade switches on. */}}
  {{- $new := not (lookup "v1" "Service" .Release.Namespace (print $name "-pods")) }}
  {{- range (lookup "batch/v1" "Job" .Release.Namespace "").items }}
    {{- if regexMatch (printf "^%s-found-[0-9a-f]{8}$" $name) .metadata.name }}
      {{- if dig "status" "succeeded" 0 . }}
        {{- /* A finished job stays as it is, because a rollback would run a deleted one again. */}}
        {{- $spec = dig "metadata" "annotations" "holdfast/spec" "" . }}
      {{- else }}
        {{- /* An upgrade may repair a release that has never started. */}}
        {{- $new = not (lookup "apps/v1" "StatefulSet" $.Release.Namespace $name | dig "status" "readyReplicas" 0) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- if and $new (not $spec) }}
    {{- $spec = include "holdfast.foundSpec" . | fromYaml | toJson }}
  {{- end }}
{{- end }}
{{- if $spec }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-found-{{ sha256sum $spec | trunc 8 }}  # A job's template cannot be changed.
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "holdfast.foundLabels" . }}
  annotations:
    holdfast/spec: {{ quote $spec }}
spec: {{ $spec }}
{{- end }}
