{{- if .Values.networkPolicy.enabled -}}
{{- $selector := include "millrace.selector" (list . "broker") -}}
{{- $processes := .Values.config.processes | default 1 | int -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "millrace.metadata" (list . "" "broker") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- $selector | nindent 14 }}
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: millrace
              app.kubernetes.io/instance: {{ .Release.Name | quote }}
        {{- with .Values.networkPolicy.clients }}{{ toYaml . | nindent 8 }}{{ end }}
      ports:
        - port: 9092
        - port: 9644
        {{- if gt $processes 1 }}
        {{- range $index := until $processes }}
        - port: {{ add 9093 $index }}
        - port: {{ add 9645 $index }}
        {{- end }}
        {{- end }}
        {{- range .Values.service.extraPorts }}
        - port: {{ .targetPort | default .port }}
        {{- end }}
{{- end }}
