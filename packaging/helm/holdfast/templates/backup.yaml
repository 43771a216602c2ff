{{- /* With --reuse-values, a release from an older chart has none of the defaults. */}}
{{- $backup := .Values.backup | default dict }}
{{- if $backup.to }}
{{- $name := include "holdfast.name" . }}
{{- /* Its name differs from the servers', so that their services do not select this pod. */}}
{{- $labels := merge (dict "app.kubernetes.io/name" "holdfast-backup") (include "holdfast.labels" . | fromYaml) | toJson }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-backup
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ $labels }}
spec:
  replicas: 1
  strategy: {type: Recreate}  # a backup has one writer
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      {{- with $backup.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- else }}
      automountServiceAccountToken: false
      {{- end }}
      enableServiceLinks: false
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- range $key := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      containers:
        - name: backup
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [holdfast]
          args:
            - backup
            - {{ include "holdfast.text" $backup.to | quote }}
            - --follow
            - --prune={{ $backup.keep | default "7d" }}
            {{- range $i := until (min 3 .Values.replicas | int) }}
            - --host={{ $name }}-{{ add1 $i }}.{{ include "holdfast.domain" $ }}
            {{- end }}
            {{- if .Values.tlsSecret }}
            - --cacert=/tls/ca.crt
            {{- if include "holdfast.ignoresNames" . }}
            - --no-check-names
            {{- end }}
            {{- end }}
          env:
            - name: HOLDFAST_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ include "holdfast.secret" . | quote }}, key: password}}
          {{- with $backup.secret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          resources: {{ $backup.resources | default dict | toJson }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- with .Values.tlsSecret }}
        - name: tls
          secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
{{- end }}
