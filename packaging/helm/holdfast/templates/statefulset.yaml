{{- $name := include "holdfast.name" . }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- if ne (get .spec.selector.matchLabels "holdfast/mode") $.Values.mode }}
    {{- fail "mode: a release cannot change its mode. Install a second release and copy the data; `helm get notes` shows how" }}
  {{- end }}
{{- end }}
{{- $sets := list (dict "name" $name "component" "data" "replicas" .Values.replicas "sizes" .Values "env" .Values.extraEnv) }}
{{- if eq .Values.mode "cluster" }}
  {{- $sets = append $sets (dict "name" (print $name "-coordinator") "component" "coordinator" "replicas" 3 "sizes" .Values.coordinators) }}
{{- end }}
{{- $onDelete := eq (get .Values "updateStrategy") "OnDelete" }}
{{- /*
A pod that is told to stop goes on until the service sends it no more new connections. Before 1.34,
the controller ignores minReadySeconds for parallel pods, so the pod also waits out that time.
*/}}
{{- $linger := semverCompare "<1.34.0-0" .Capabilities.KubeVersion.Version | ternary .Values.minReadySeconds 0 | max 5 }}
{{- range $set := $sets }}
{{- with $ }}
{{- if not $onDelete }}{{ include "holdfast.refuseWhileDown" (list . $set.name $set.replicas) }}{{ end }}
{{- /* A selector cannot be changed, so the mode in it stops a change of mode where lookup does not work. */}}
{{- $labels := merge (include "holdfast.labels" . | fromYaml) (dict "app.kubernetes.io/component" $set.component "holdfast/mode" .Values.mode) | toJson }}
{{- $secret := include "holdfast.secret" . | quote }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set.name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ $labels }}
spec:
  serviceName: {{ $name }}-pods
  replicas: {{ $set.replicas }}
  ordinals: {start: 1}           # node numbers start at 1
  podManagementPolicy: Parallel  # no pod is ready until a majority runs
  minReadySeconds: {{ .Values.minReadySeconds }}
  {{- if $onDelete }}
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- end }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add $linger 55 }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- range $key := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      affinity: {{ include "holdfast.affinity" (list . $labels) }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ $labels }}}
      containers:
        - name: holdfast
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [holdfast]
          args:
            {{- range $key, $value := include "holdfast.options" (list . $set.component) | fromJson }}
            - {{ printf "--set=%s=%v" $key $value | quote }}
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: ORDINAL
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: HOLDFAST_CLUSTER_FOUNDING, value: manual}
            {{- $sentinel := and (eq $set.component "data") (include "holdfast.sentinel" .) }}
            {{- if $sentinel }}
            - {name: HOLDFAST_GATEWAY_READ_PORT, value: "6381"}
            - {name: HOLDFAST_SENTINEL_PORT, value: "26379"}
            {{- end }}
            - name: HOLDFAST_CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: link-secret}}
            - name: HOLDFAST_CLUSTER_PREVIOUS_SECRET
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: previous-link-secret, optional: true}}
            - name: HOLDFAST_RESP_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: password}}
            - name: HOLDFAST_RESP_PREVIOUS_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: previous-password, optional: true}}
            - name: HOLDFAST_HTTP_PASSWORD
              {{- $key := include "holdfast.httpKey" . }}
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: {{ $key }}{{ if ne $key "password" }}, optional: true{{ end }}}}
            - name: HOLDFAST_PASSWORD  # for `kubectl exec POD -- holdfast status`
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: password}}
            {{- range $set.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            {{- if eq $set.component "data" }}
            - {name: redis, containerPort: 6379}
            {{- end }}
            {{- if $sentinel }}
            - {name: reads, containerPort: 6381}
            - {name: sentinel, containerPort: 26379}
            {{- end }}
            - {name: node, containerPort: 6380}
            - {name: links, containerPort: 7401}
            - {name: http, containerPort: 9380}
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 1
            failureThreshold: 5  # longer than a failover
          livenessProbe:
            httpGet: {path: /live, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          lifecycle:
            preStop: {sleep: {seconds: {{ $linger }}}}
          resources: {{ toJson $set.sizes.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}  # for `holdfast restore`
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- with .Values.tlsSecret }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 288}  # 0440
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $set.sizes.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ $set.sizes.storage.size }}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $set.name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ $labels }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ $labels }}
{{- end }}
{{- end }}
