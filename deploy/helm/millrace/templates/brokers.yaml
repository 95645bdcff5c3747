{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled -}}
{{- $selector := include "millrace.selector" (list . "broker") -}}
{{- if not .Values.restore.repository -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "millrace.metadata" (list . "" "broker") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $selector | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "millrace.metadata" (list . "" "broker") | nindent 2 }}
spec:
  serviceName: {{ include "millrace.name" . }}-brokers
  replicas: {{ .Values.replicas }}
  # A new cluster forms only when its first three brokers are running.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      {{- include "millrace.podMetadata" (list . "broker" .Values) | nindent 6 }}
    spec:
      terminationGracePeriodSeconds: 60
      {{- include "millrace.podSpec" (list . "broker" .Values) | nindent 6 }}
        {{- with .Values.configSecret }}
        - name: secret-config
          secret:
            secretName: {{ . | quote }}
            defaultMode: 288 # 0440
        {{- end }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread.nodes "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- $selector | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- $selector | nindent 20 }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
      containers:
        - name: broker
          command: [/bin/sh, /etc/millrace/broker.sh]
          {{- include "millrace.container" (list . "broker" .Values) | nindent 10 }}
            - { name: data, mountPath: /var/lib/millrace }
            {{- if .Values.configSecret }}
            - { name: secret-config, mountPath: /etc/millrace-config, readOnly: true }
            {{- end }}
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: peers, containerPort: 9192 }
            - { name: http, containerPort: 9644 }
          # This probe also passes during a long log recovery, so the pod is not restarted.
          livenessProbe:
            httpGet: { path: /health/live, port: http, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A rolling update restarts the next broker only after this one has caught up.
          readinessProbe:
            httpGet: { path: /health/caught-up, port: http, scheme: {{ $scheme }} }
            {{- if gt (int .Values.replicas) 1 }}
            # Cluster DNS can return a pod's previous address for 30 s. Until then, clients cannot reach the partitions
            # that the next broker would hand over. Unlike minReadySeconds, this delay also applies to a node drain.
            initialDelaySeconds: 30
            {{- end }}
            periodSeconds: 5
            timeoutSeconds: 5
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{- $selector | nindent 10 }}
      spec:
        {{- include "millrace.claimSpec" . | nindent 8 }}
{{- end }}
