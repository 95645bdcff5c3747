{{- $backup := .Values.backup -}}
{{- if and $backup.repository (not .Values.restore.repository) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "millrace.metadata" (list . "-backup" "backup") | nindent 2 }}
spec:
  replicas: 1
  # Only one process can hold the repository's lock, or mount its volume.
  strategy: { type: Recreate }
  selector:
    matchLabels:
      {{- include "millrace.selector" (list . "backup") | nindent 6 }}
  template:
    metadata:
      {{- include "millrace.podMetadata" (list . "backup" $backup) | nindent 6 }}
    spec:
      {{- include "millrace.podSpec" (list . "backup" $backup) | nindent 6 }}
      containers:
        - name: backup
          command: [/bin/sh, -euc, 'user=backup; . /etc/millrace/login.sh; exec millrace "$@"', millrace]
          args:
            {{- $args := list "backup" "schedule" $backup.repository "--every" $backup.every }}
            {{- concat $args $backup.extraArgs | toYaml | nindent 12 }}
          {{- include "millrace.container" (list . "backup" $backup) | nindent 10 }}
{{- end }}
