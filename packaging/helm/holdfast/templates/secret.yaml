{{- /*
A hook, so that the secret is in no revision: `helm rollback` would bring an old password back.
Like the volumes, it outlives the release.
*/}}
{{- $name := include "holdfast.name" . }}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace $name)) }}
{{- if not (include "holdfast.canLookUp" .) }}
  {{- fail "existingSecret: without access to the cluster, each sync would replace the passwords. Name a secret with the keys password and link-secret; for a running release, name the one that it has. For a trial, use --dry-run=server" }}
{{- end }}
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
