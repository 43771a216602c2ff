{{/*
The name must be short enough for the labels that Kubernetes derives from NAME-coordinator. It also
names a service, so it cannot contain a dot, nor begin with a digit unless this Kubernetes has
accepted such a service before.
*/}}
{{- define "holdfast.name" -}}
{{- $release := replace "." "-" .Release.Name }}
{{- $name := contains "holdfast" $release | ternary $release (print $release "-holdfast") | trunc 40 | trimSuffix "-" }}
{{- if regexMatch "^[0-9]" $name }}
  {{- if not (lookup "v1" "Service" .Release.Namespace $name) }}
    {{- $name = print "holdfast-" $release | trunc 40 | trimSuffix "-" }}
  {{- end }}
{{- end }}
{{- $name }}
{{- end }}

{{/*
This is empty for tools that use `helm template`, such as Argo CD. They see nothing of what exists,
so every sync looks like a first installation to them.
*/}}
{{- define "holdfast.canLookUp" -}}
{{ if lookup "v1" "Service" .Release.Namespace "" }}yes{{ end }}
{{- end }}

{{- define "holdfast.secret" -}}
{{ .Values.existingSecret | default (include "holdfast.name" .) }}
{{- end }}

{{/*
The key of the secret that has the dashboard's password. A secret from an older chart has no such
key, and neither may an existing one that Helm cannot look into.
*/}}
{{- define "holdfast.httpKey" -}}
{{- $keys := (lookup "v1" "Secret" .Release.Namespace (include "holdfast.secret" .)).data }}
{{- (empty $keys | ternary (empty .Values.existingSecret) (hasKey ($keys | default dict) "http-password")) | ternary "http-password" "password" }}
{{- end }}

{{/* The domain of the pods' names. */}}
{{- define "holdfast.domain" -}}
{{ include "holdfast.name" . }}-pods.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "holdfast.labels" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* This is not empty if the pods open the Sentinel port and the read port. An upgrade keeps that. */}}
{{- define "holdfast.sentinel" -}}
{{- if kindIs "bool" .Values.sentinel }}
  {{- ternary "yes" "" .Values.sentinel }}
{{- else if .Release.IsInstall }}
  {{- "yes" }}
{{- else }}
  {{- range dig "spec" "ports" list (lookup "v1" "Service" .Release.Namespace (include "holdfast.name" .)) }}
    {{- if eq .name "sentinel" }}yes{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* This is not empty if tools are not to check the names in the pods' certificates. */}}
{{- define "holdfast.ignoresNames" -}}
{{ regexFind "(?i)^(no|false|off)$" (get (include "holdfast.settings" . | fromJson) "tls.check_names") }}
{{- end }}

{{/* (list ROOT STATEFULSET COUNT): its pods in the form of cluster.members. */}}
{{- define "holdfast.members" -}}
{{- $members := list }}
{{- range $i := until (index . 2) }}
{{- $members = append $members (printf "%d=%s-%d.%s:7401/6380" (add1 $i) (index $ 1) (add1 $i) (include "holdfast.domain" (first $))) }}
{{- end }}
{{- join " " $members }}
{{- end }}

{{/* One setting as the text of an argument. Kubernetes would expand $(NAME) there, and reads $$ as $. */}}
{{- define "holdfast.text" -}}
{{- if kindIs "slice" . }}
  {{- range $i, $item := . }}{{ if $i }} {{ end }}{{ include "holdfast.text" $item }}{{ end }}
{{- else if kindIs "bool" . }}
  {{- ternary "yes" "no" . }}
{{- else if kindIs "string" . }}
  {{- replace "$" "$$" . }}
{{- else }}
  {{- toJson . }}
{{- end }}
{{- end }}

{{/* The value `settings` as a flat map from option to text, in JSON. */}}
{{- define "holdfast.settings" -}}
{{- $flat := dict }}
{{- range $key, $value := .Values.settings }}
  {{- if kindIs "map" $value }}
    {{- range $name, $inner := $value }}{{ $_ := set $flat (print $key "." $name) $inner }}{{ end }}
  {{- else }}
    {{- $_ := set $flat $key $value }}
  {{- end }}
{{- end }}
{{- $texts := dict }}
{{- range $key, $value := $flat }}
  {{- if regexMatch "(?i)(password|secret|requirepass|masterauth)$" $key }}
    {{- fail (printf "settings: %s would be visible in the pod's arguments; use existingSecret or extraEnv" $key) }}
  {{- else if regexMatch "^(mode|data\\.dir|(resp|http|gateway|sentinel)\\.port|gateway\\.read_port|cluster\\.(replication|node|members|coordinators|listen|announce|announce_links))$" $key }}
    {{- fail (printf "settings: the chart depends on its own value of %s; leave it out" $key) }}
  {{- else if not (kindIs "invalid" $value) }}
    {{- $_ := set $texts $key (include "holdfast.text" $value) }}
  {{- end }}
{{- end }}
{{- toJson $texts }}
{{- end }}

{{/*
(list ROOT COMPONENT): the options of a `data` or `coordinator` pod, in JSON. They become arguments,
because a change then restarts the pods.
*/}}
{{- define "holdfast.options" -}}
{{- $root := first . }}
{{- $values := $root.Values }}
{{- $name := include "holdfast.name" $root }}
{{- $settings := include "holdfast.settings" $root | fromJson }}
{{- /* cluster.id keeps two releases apart when a pod of one inherits an address from the other. */}}
{{- $options := dict
  "resp.bind" "* -::*" "resp.port" 6380
  "http.bind" "* -::*" "http.port" 9380
  "data.dir" "/data/store"
  "memory.limit" "50%"
  "cluster.id" (print $root.Release.Namespace "/" $name | sha256sum | trunc 12 | print "0x1" | int64 | toString)
  "cluster.node" "$(ORDINAL)" }}
{{- if $values.tlsSecret }}
  {{- $_ := mergeOverwrite $options (dict
    "tls.cert_file" "/tls/tls.crt" "tls.key_file" "/tls/tls.key" "tls.ca_file" "/tls/ca.crt"
    "tls.clients" "no" "tls.links" "yes" "resp.plain" "no") }}
{{- end }}
{{- $coordinators := include "holdfast.members" (list $root (print $name "-coordinator") 3) }}
{{- if eq (last .) "coordinator" }}
  {{- $_ := mergeOverwrite $options (dict
    "mode" "coordinator" "cluster.coordinators" $coordinators "cluster.shards" 3
    "engine.wal_bytes" "16mb" "checkpoint.log_bytes" "4mb") }}
  {{- range $key, $value := $settings }}
    {{- $ofConsole := and $values.coordinators.console (has $key (list "http.console" "http.hosts")) }}
    {{- if not (or $ofConsole (regexMatch "^(tls\\.|log\\.|resp\\.plain$|cluster\\.(id|failure_timeout_ms|shards|replicas|first_nodes)$)" $key)) }}
      {{- $_ := unset $settings $key }}
    {{- end }}
  {{- end }}
{{- else if eq $values.mode "cluster" }}
  {{- $host := print "$(POD)." (include "holdfast.domain" $root) }}
  {{- $_ := mergeOverwrite $options (dict
    "mode" "storage" "gateway.port" 6379 "cluster.coordinators" $coordinators
    "cluster.node" "1$(ORDINAL)" "cluster.listen" (print $host ":7401") "cluster.announce" (print $host ":6380")) }}
{{- else }}
  {{- /*
  Three pods list five members. A rolling update waits for pods 4 and 5 to be ready before it
  restarts the others, so the others must accept them with the options that they already have.
  */}}
  {{- $_ := mergeOverwrite $options (dict
    "gateway.port" 6379 "cluster.replication" "raft" "cluster.first_nodes" (int $values.replicas)
    "cluster.members" (include "holdfast.members" (list $root $name 5))) }}
{{- end }}
{{- mergeOverwrite $options $settings | toJson }}
{{- end }}

{{/*
(list ROOT STATEFULSET REPLICAS): refuses an upgrade that could stop a second pod. The controller
replaces pods from the highest down and waits for each, but it looks neither at lower pods nor at
the disruption budget. So the upgrade is safe only if no pod is down below one that is ready.
*/}}
{{- define "holdfast.refuseWhileDown" -}}
{{- $namespace := (first .).Release.Namespace }}
{{- $name := index . 1 }}
{{- $down := "" }}
{{- $running := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- range $i := until (min (dig "spec" "replicas" 0 $running) (last .) | int) }}
  {{- $podName := printf "%s-%d" $name (add1 $i) }}
  {{- $pod := lookup "v1" "Pod" $namespace $podName }}
  {{- $ready := false }}
  {{- range dig "status" "conditions" list $pod }}
    {{- if and (eq .type "Ready") (eq .status "True") }}{{ $ready = not $pod.metadata.deletionTimestamp }}{{ end }}
  {{- end }}
  {{- if not $ready }}
    {{- $down = $podName }}
  {{- else if $down }}
    {{- /* Helm 4 applies on the server by default, which cannot remove the field rollingUpdate. */}}
    {{- $flag := hasPrefix "v3" (first $).Capabilities.HelmVersion.Version | ternary "" " --server-side=false" }}
    {{- fail (printf "pod %s is not ready, and an upgrade would stop %s too, which could halt all writes. Wait until it is ready. If it needs the new values to recover, upgrade with --set updateStrategy=OnDelete%s, delete that pod, and upgrade with --set updateStrategy=RollingUpdate once it is ready" $down $podName $flag) }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
(list ROOT LABELS): the value `affinity` in JSON, with a preference for nodes that have none of these
pods. A strict rule could keep a pod from the node that has its volume. A lenient spread constraint
would not do either: the scheduler ignores it on nodes without a zone.
*/}}
{{- define "holdfast.affinity" -}}
{{- $affinity := deepCopy ((first .).Values.affinity | default dict) }}
{{- $key := "preferredDuringSchedulingIgnoredDuringExecution" }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (last . | fromJson)) }}
{{- $anti := get $affinity "podAntiAffinity" | default dict }}
{{- $_ := set $anti $key (append (get $anti $key | default list) (dict "weight" 100 "podAffinityTerm" $term)) }}
{{- set $affinity "podAntiAffinity" $anti | toJson }}
{{- end }}
