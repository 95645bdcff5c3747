# Three brokers in Kubernetes: kubectl apply -k deploy
# See docs/operations/deployment.md for scaling, TLS and authentication.
apiVersion: v1
kind: Service
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
spec:
  # A headless service gives each broker a DNS name, such as millrace-0.millrace. The names must resolve
  # before the pods are ready, because brokers use them to form the cluster.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: millrace
  ports:
    - name: kafka
      port: 9092
    - name: peers
      port: 9192
    - name: http
      port: 9644
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
spec:
  serviceName: millrace
  replicas: 3
  # Start all pods together: a new cluster forms only when every broker in --peers is running.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millrace
    spec:
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: millrace
      containers:
        - name: broker
          image: millrace
          # millrace-0 is broker 1.
          command: [/bin/sh, -c]
          args:
            - >-
              exec millrace start --config /etc/millrace/broker.properties
              --set node.id=$((${HOSTNAME##*-} + 1))
              --advertise "$HOSTNAME.millrace:9092"
              --set "peer.advertised.listener=$HOSTNAME.millrace:9192"
              --peers millrace-0.millrace:9192,millrace-1.millrace:9192,millrace-2.millrace:9192
          ports:
            - name: kafka
              containerPort: 9092
            - name: peers
              containerPort: 9192
            - name: http
              containerPort: 9644
          # The liveness probe also passes during a long log recovery, so the pod is not restarted.
          livenessProbe:
            httpGet:
              path: /health/live
              port: http
            periodSeconds: 10
            failureThreshold: 6
          # A rolling update restarts the next broker only after this one has caught up.
          readinessProbe:
            httpGet:
              path: /health/caught-up
              port: http
            periodSeconds: 5
          # If you set processes in broker.properties, multiply these values by it.
          resources:
            requests:
              cpu: "1"
              memory: 1536Mi
            limits:
              memory: 1536Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/millrace
            - name: settings
              mountPath: /etc/millrace
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: settings
          configMap:
            name: millrace
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: millrace
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 100Gi
