{{- $name := include "millrace.name" . -}}
{{- $job := include "millrace.job" . -}}
{{- $monitoring := .Values.monitoring -}}
{{- if $monitoring.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "millrace.metadata" (list $ "" "broker") | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "millrace.selector" (list $ "broker") | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ $monitoring.serviceMonitor.interval }}
      # A pod's name stays the same after a restart, unlike its address.
      relabelings:
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
        - { action: replace, targetLabel: job, replacement: {{ $job }} }
      {{- if $.Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}.{{ $.Release.Namespace }}.svc
        ca:
          secret: { name: {{ include "millrace.tlsSecret" $ }}, key: ca.crt }
      {{- end }}
      {{- if $.Values.auth.enabled }}
      basicAuth:
        username: { name: {{ $name }}-metrics-user, key: username }
        password: { name: {{ include "millrace.authSecret" $ }}, key: metrics-password }
      {{- end }}
{{- if .Values.auth.enabled }}
---
# A ServiceMonitor can read a user name only from a Secret.
apiVersion: v1
kind: Secret
metadata:
  {{- include "millrace.metadata" (list . "-metrics-user" "broker") | nindent 2 }}
data:
  username: {{ b64enc "metrics" }}
{{- end }}
{{- end }}

{{- if $monitoring.prometheusRule.enabled }}
{{- $matcher := printf "job=%q" $job }}
{{- $disabled := $monitoring.prometheusRule.disabledAlerts }}
{{- $unknown := $disabled }}
{{- $groups := list }}
{{- range (.Files.Get "prometheus-alerts.yml" | fromYaml).groups }}
  {{- $rules := list }}
  {{- range .rules }}
    {{- $unknown = without $unknown .alert }}
    {{- /* Restrict each metric to this release, so that two releases do not raise each other's alerts. */}}
    {{- $expr := replace "job=\"millrace\"" (printf "job=%q" $job) .expr }}
    {{- $expr = regexReplaceAll "(millrace_\\w+)\\{" $expr (printf "${1}{%s," $matcher) }}
    {{- $expr = regexReplaceAll "(millrace_\\w+)([^\\w{]|$)" $expr (printf "${1}{%s}${2}" $matcher) }}
    {{- if not (has .alert $disabled) }}{{ $rules = append $rules (set . "expr" $expr) }}{{ end }}
  {{- end }}
  {{- /* The chart runs no standby. */}}
  {{- if and $rules (ne .name "millrace-standby") }}{{ $groups = append $groups (set . "rules" $rules) }}{{ end }}
{{- end }}
{{- with $unknown }}
  {{- fail (printf "monitoring.prometheusRule.disabledAlerts has unknown alerts: %s. See prometheus-alerts.yml for the names" (join ", " .)) }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "millrace.metadata" (list . "" "broker") | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
