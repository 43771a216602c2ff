{{- if not .Values.existingSecret }}
{{- $name := include "holdfast.name" . }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep  # like the volumes; another release may use it, too
data:
  password: {{ get $old "password" | default (randAlphaNum 32 | b64enc) | quote }}
  link-secret: {{ get $old "link-secret" | default (randAlphaNum 43 | b64enc) | quote }}
{{- end }}
