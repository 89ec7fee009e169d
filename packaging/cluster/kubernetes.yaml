# Three secured nodes, in any namespace. docs/how-to/kubernetes.md has the steps.
apiVersion: v1
kind: Service
metadata:
  name: mainstem
spec:
  clusterIP: None
  # No node is ready before it has found the others by name.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: mainstem }
  ports:
    - { name: kafka, port: 9092 }
    - { name: cluster, port: 9093 }
    - { name: console, port: 8080 }
    - { name: registry, port: 8081 }
    - { name: connect, port: 8083 }
    - { name: psql, port: 9432 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mainstem
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: mainstem }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mainstem
spec:
  serviceName: mainstem
  replicas: 3
  # Pod mainstem-N is node N.
  ordinals: { start: 1 }
  # One pod alone never gets ready: the first start needs all three, and a later one needs two.
  podManagementPolicy: Parallel
  # With Parallel, RollingUpdate stops pod 3 even while pod 1 is down, and ignores the disruption budget.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app.kubernetes.io/name: mainstem }
  template:
    metadata:
      labels: { app.kubernetes.io/name: mainstem }
    spec:
      # Otherwise Services add variables such as MAINSTEM_CONSOLE_PORT, with the prefix of the node's own.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # A clean stop writes all logs to disk, and saves the next start their recovery.
      terminationGracePeriodSeconds: 300
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # The default would visit every segment at each start, and open private files to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: mainstem }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: mainstem }
      containers:
        - name: mainstem
          image: registry.example/mainstem:0.6.0
          args:
            - server
            - --secure
            # The volume's own directory belongs to root, and may have a lost+found.
            - --data-dir=/mainstem-data/node
            # For the tables of topics, and the files of connectors and sinks.
            - --files=/mainstem-data/files
            - --psql=0.0.0.0:9432
            - --set=node.id=$(NODE_ID)
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
            - name: NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            - name: DOMAIN
              value: mainstem.$(NAMESPACE).svc
            # This list stays the same with more replicas.
            - name: MAINSTEM_CLUSTER
              value: mainstem-1.$(DOMAIN),mainstem-2.$(DOMAIN),mainstem-3.$(DOMAIN)
            # An unlisted pod would advertise its IP address, which changes.
            - name: MAINSTEM_ADVERTISE
              value: mainstem-$(NODE_ID).$(DOMAIN)
            - name: MAINSTEM_CLUSTER_KEY
              value: /etc/mainstem/cluster.key
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: cluster, containerPort: 9093 }
            - { name: console, containerPort: 8080 }
            - { name: registry, containerPort: 8081 }
            - { name: connect, containerPort: 8083 }
            - { name: psql, containerPort: 9432 }
          # Plain HTTP, which a node also serves while it waits for others or recovers its logs. So it needs no startup probe.
          livenessProbe:
            httpGet: { path: /healthz, port: console }
            timeoutSeconds: 5
            failureThreshold: 6
          # The disruption budget counts a pod only once its replicas have caught up.
          readinessProbe:
            httpGet: { path: "/readyz?in-sync", port: console }
            # DNS caches may have the pod's old address for this long.
            initialDelaySeconds: 30
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1
          resources:
            requests: { cpu: "1", memory: 4Gi }
            limits: { memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /mainstem-data }
            # No subPath, which would hide a rotation.
            - { name: key, mountPath: /etc/mainstem, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: key
          # 0440. The file belongs to root and the fsGroup.
          secret: { secretName: mainstem-key, defaultMode: 288 }
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
