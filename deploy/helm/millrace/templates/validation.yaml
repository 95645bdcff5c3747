{{- /* The checks that values.schema.json cannot express, or cannot explain. This file renders nothing. */ -}}
{{- $name := include "millrace.name" . -}}
{{- $replicas := int .Values.replicas -}}

{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,46}[a-z0-9])?$" $name) -}}
  {{- fail (printf "cannot name the Services after %q: set fullnameOverride to at most 48 lowercase letters, digits and hyphens, starting with a letter" $name) -}}
{{- end -}}
{{- if eq $replicas 2 -}}
  {{- fail "replicas is 2, but two brokers are less available than one: use 1, or at least 3" -}}
{{- end -}}
{{- if and .Values.auth.enabled (not .Values.tls.enabled) -}}
  {{- fail "tls.enabled is false, so passwords would be sent unencrypted: enable TLS, or also set auth.enabled=false on a trusted network" -}}
{{- end -}}
{{- if and .Values.tls.existingSecret .Values.tls.certManager.issuerRef -}}
  {{- fail "tls.existingSecret and tls.certManager.issuerRef are both set: remove one" -}}
{{- end -}}
{{- range list "node.id" "broker.id" "log.dir" "log.dirs" "peer.listener" "peer.advertised.listener" "peer.initial.brokers" "peer.join" "http.listener" -}}
  {{- if hasKey $.Values.config . -}}
    {{- fail (printf "config has %s, which the chart sets: remove it" .) -}}
  {{- end -}}
{{- end -}}
{{- if .Values.auth.enabled -}}
  {{- range $key, $needed := dict "super.users" "User:admin" "sasl.enabled.mechanisms" "PLAIN" -}}
    {{- if not (has $needed (regexSplit "\\s*[,;]\\s*" (dig $key $needed $.Values.config | toString) -1)) -}}
      {{- fail (printf "config has %s without %s, which the chart's own pods need: add it" $key $needed) -}}
    {{- end -}}
  {{- end -}}
  {{- if hasKey .Values.config "sasl.jaas.config" -}}
    {{- fail "config has sasl.jaas.config, which would remove the chart's users: run 'millrace user create' instead" -}}
  {{- end -}}
{{- end -}}

{{- /* Any other directory is lost with its pod, or belongs to one broker. */ -}}
{{- range $key, $directory := dict "backup.repository" .Values.backup.repository "restore.repository" .Values.restore.repository "remote.storage.url" (get .Values.config "remote.storage.url" | toString) -}}
  {{- $prefix := hasSuffix ".repository" $key | ternary "backup." "" -}}
  {{- $isMounted := false -}}
  {{- range (empty $prefix | ternary $.Values $.Values.backup).extraVolumeMounts -}}
    {{- $isMounted = or $isMounted (hasPrefix (printf "%s/" (clean .mountPath)) (printf "%s/" (clean $directory))) -}}
  {{- end -}}
  {{- if and (hasPrefix "/" $directory) (not $isMounted) -}}
    {{- fail (printf "%s is the directory %s, which is on no volume: add one to %sextraVolumes and %sextraVolumeMounts" $key $directory $prefix $prefix) -}}
  {{- end -}}
{{- end -}}

{{- /* The IDs of a pod's brokers are 1000 apart. */ -}}
{{- $processes := dig "processes" 1 .Values.config | int -}}
{{- if lt $processes 1 -}}
  {{- fail "processes in config is not a positive number: set one, because 'auto' depends on the node" -}}
{{- end -}}
{{- $decommissioned := toStrings .Values.decommissioned -}}
{{- range $decommissioned -}}
  {{- if le (mod (int .) 1000) $replicas -}}
    {{- fail (printf "broker %s is in decommissioned, but replicas is %d: lower replicas, or remove the ID from the list" . $replicas) -}}
  {{- end -}}
{{- end -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
  {{- range untilStep (add1 $replicas | int) (add1 .spec.replicas | int) 1 -}}
    {{- range untilStep . (mul 1000 $processes | int) 1000 -}}
      {{- if not (has (toString .) $decommissioned) -}}
        {{- fail (printf "replicas=%d would stop broker %d, which may hold data: run 'millrace broker decommission %d --wait 1h', and then add the ID to the value decommissioned" $replicas . .) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- if .Values.restore.repository -}}
  {{- if .Release.IsUpgrade -}}
    {{- fail "restore.repository is only for helm install: to start the brokers after a restore, pass --set restore.repository=" -}}
  {{- end -}}
  {{- if eq .Values.restore.repository .Values.backup.repository -}}
    {{- fail "backup.repository equals restore.repository, but a restore creates a new cluster: give it a new backup.repository" -}}
  {{- end -}}
  {{- range until $replicas -}}
    {{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) -}}
      {{- fail (printf "cannot restore: the volume data-%s-%d of an earlier cluster exists. Use another release name, or delete the volumes" $name .) -}}
    {{- end -}}
  {{- end -}}
{{- else -}}
  {{- with lookup "batch/v1" "Job" .Release.Namespace (printf "%s-restore" $name) -}}
    {{- if not (dig "status" "succeeded" 0 .) -}}
      {{- fail (printf "cannot start the brokers: the restore has not succeeded. See 'kubectl logs job/%s-restore'" $name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
