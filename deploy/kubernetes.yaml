# Generated from deploy/helm/millrace. Do not edit: run `npm run generate`.
# Three brokers WITHOUT TLS or authentication. See docs/operations/kubernetes.md.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/instance: "millrace"
    app.kubernetes.io/component: broker
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
      app.kubernetes.io/instance: "millrace"
      app.kubernetes.io/component: broker
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/instance: "millrace"
    app.kubernetes.io/component: broker
data:
  broker.properties: |
    log.dirs=/var/lib/millrace/data
    listeners=PLAINTEXT://:9092
    peer.listener=:9192
    http.listener=:9644
    http.allowed.hosts=millrace,*.svc,*.cluster.local
    listeners.remote=true
    auto.replica.rebalance.enable=true
    min.insync.replicas=2
  login.sh: |
    # Sourced by the other scripts. Writes the settings with which the millrace CLI connects as $user.
    domain=millrace-brokers.$POD_NAMESPACE.svc.cluster.local
    addresses() {
      echo "millrace-0.$domain:$1,millrace-1.$domain:$1,millrace-2.$domain:$1"
    }
    (umask 077 && cat > "$MILLRACE_COMMAND_CONFIG") << END
    bootstrap.servers=$(addresses 9092)
    security.protocol=PLAINTEXT
    END
  broker.sh: |
    set -eu
    user=admin
    . /etc/millrace/login.sh
    id=$((${POD_NAME##*-} + 1))
    if [ "$id" -le 3 ]; then seeds=peer.initial.brokers; else seeds=peer.join; fi
    # Of two lines with the same name, the later one applies.
    (umask 077 && cat > /run/millrace/broker.properties) << END
    node.id=$id
    advertised.listeners=PLAINTEXT://$POD_NAME.$domain:9092
    peer.advertised.listener=$POD_NAME.$domain:9192
    $seeds=$(addresses 9192)
    ${POD_RACK:+broker.rack=$POD_RACK}
    $(cat /etc/millrace/broker.properties)
    END
    exec millrace start --config /run/millrace/broker.properties
---
# Clients bootstrap through this Service, and then connect to each broker by its own name.
apiVersion: v1
kind: Service
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/instance: "millrace"
    app.kubernetes.io/component: bootstrap
spec:
  selector:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/instance: "millrace"
    app.kubernetes.io/component: broker
  ports:
    - { name: kafka, port: 9092 }
    - { name: http, port: 9644 }
---
# Gives each broker a DNS name. The names resolve before the pods are ready, because brokers use them to form the
# cluster.
apiVersion: v1
kind: Service
metadata:
  name: millrace-brokers
  labels:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/instance: "millrace"
    app.kubernetes.io/component: broker
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/instance: "millrace"
    app.kubernetes.io/component: broker
  ports:
    - { name: kafka, port: 9092 }
    - { name: peers, port: 9192 }
    - { name: http, port: 9644 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/instance: "millrace"
    app.kubernetes.io/component: broker
spec:
  serviceName: millrace-brokers
  replicas: 3
  # A new cluster forms only when its first three brokers are running.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
      app.kubernetes.io/instance: "millrace"
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millrace
        app.kubernetes.io/instance: "millrace"
        app.kubernetes.io/component: broker
      annotations:
        checksum/config: "29b9914d981cfe2a41cd4b675c6859532327efe49f3fd044c3f7ff851cfcf93e"
    spec:
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - name: config
          configMap:
            name: millrace
        - name: run
          emptyDir: { medium: Memory }
        - name: tmp
          emptyDir: {}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: millrace
                    app.kubernetes.io/instance: "millrace"
                    app.kubernetes.io/component: broker
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: millrace
              app.kubernetes.io/instance: "millrace"
              app.kubernetes.io/component: broker
      containers:
        - name: broker
          command: [/bin/sh, /etc/millrace/broker.sh]
          image: "millrace:0.1.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            limits:
              memory: 1536Mi
            requests:
              cpu: "1"
              memory: 1536Mi
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            - name: POD_RACK
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            - name: MILLRACE_COMMAND_CONFIG
              value: /run/millrace/client.properties
          volumeMounts:
            - { name: config, mountPath: /etc/millrace, readOnly: true }
            - { name: run, mountPath: /run/millrace }
            - { name: tmp, mountPath: /tmp }
            - { name: data, mountPath: /var/lib/millrace }
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: peers, containerPort: 9192 }
            - { name: http, containerPort: 9644 }
          # This probe also passes during a long log recovery, so the pod is not restarted.
          livenessProbe:
            httpGet: { path: /health/live, port: http, scheme: HTTP }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A rolling update restarts the next broker only after this one has caught up.
          readinessProbe:
            httpGet: { path: /health/caught-up, port: http, scheme: HTTP }
            # Cluster DNS can return a pod's previous address for 30 s. Until then, clients cannot reach the partitions
            # that the next broker would hand over. Unlike minReadySeconds, this delay also applies to a node drain.
            initialDelaySeconds: 30
            periodSeconds: 5
            timeoutSeconds: 5
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: millrace
          app.kubernetes.io/instance: "millrace"
          app.kubernetes.io/component: broker
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 100Gi
# Checksum: a8a7d65af952fdef29136d6908ace1e0563b50e847e08d320f7023ccfae3c5c9
