{{- /*
A hook, so that the secret is in no revision: `helm rollback` would bring an old password back.
Like the volumes, it outlives the release.
*/}}
{{- $name := include "holdfast.name" . }}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace $name)) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
data:
  password: {{ randAlphaNum 32 | b64enc | quote }}
  http-password: {{ randAlphaNum 32 | b64enc | quote }}
  link-secret: {{ randAlphaNum 43 | b64enc | quote }}
{{- end }}
