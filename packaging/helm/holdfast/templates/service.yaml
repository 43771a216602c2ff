# The address for clients. Each pod's gateway forwards commands to the pod that serves their keys.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "holdfast.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "holdfast.labels" . | nindent 4 }}
    app.kubernetes.io/component: data
  ports:
    - {name: redis, port: {{ .Values.service.port }}, targetPort: redis}
    {{- if include "holdfast.sentinel" . }}
    - {name: reads, port: 6381, targetPort: reads}
    - {name: sentinel, port: 26379, targetPort: sentinel}
    {{- end }}
---
# The pods' own names. Pods become ready by finding each other, so they need names before that.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "holdfast.name" . }}-pods
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "holdfast.labels" . | nindent 4 }}
  ports:
    - {name: node, port: 6380}
    - {name: links, port: 7401}
    - {name: http, port: 9380}
