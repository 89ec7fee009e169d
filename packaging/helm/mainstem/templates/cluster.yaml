{{- /* Change packaging/cluster/kubernetes.yaml too. packaging/helm/run compares the two. */}}
{{- include "mainstem.validate" . }}
{{- $name := .Release.Name }}
apiVersion: v1
kind: Service
metadata:
  name: {{ quote $name }}
spec:
  clusterIP: None
  # No node is ready before it has found the others by name.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: {{ quote $name }} }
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
  name: {{ quote $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: {{ quote $name }} }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
spec:
  serviceName: {{ quote $name }}
  replicas: {{ int .Values.replicas }}
  # Pod {{ $name }}-N is node N.
  ordinals: { start: 1 }
  # One pod alone never gets ready: the first start needs all three, and a later one needs two.
  podManagementPolicy: Parallel
  # With Parallel, RollingUpdate stops pod 3 even while pod 1 is down, and ignores the disruption budget.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app.kubernetes.io/name: {{ quote $name }} }
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ quote $name }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      # Otherwise Services add variables such as MAINSTEM_CONSOLE_PORT, with the prefix of the node's own.
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- range $key := list "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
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
      {{- if or .Values.nodeAffinity .Values.onePodPerMachine }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        {{- if .Values.onePodPerMachine }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: {{ quote $name }} }
        {{- end }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: {{ quote $name }} }
      containers:
        - name: mainstem
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args:
            - server
            - --secure
            # The volume's own directory belongs to root, and may have a lost+found.
            - --data-dir=/mainstem-data/node
            # For the tables of topics, and the files of connectors and sinks.
            - --files=/mainstem-data/files
            - --psql=0.0.0.0:9432
            - --set=node.id=$(NODE_ID)
            {{- if .Values.zoneAsRack }}
            - --set=broker.rack=$(NODE_ZONE)
            {{- end }}
            {{- range $key, $value := .Values.properties }}
            - {{ printf "--set=%s=%s" $key (include "mainstem.text" (list (print "properties." $key) $value)) | quote }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
            - name: NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            - name: DOMAIN
              value: {{ $name }}.$(NAMESPACE).svc
            # This list stays the same with more replicas.
            - name: MAINSTEM_CLUSTER
              value: {{ $name }}-1.$(DOMAIN),{{ $name }}-2.$(DOMAIN),{{ $name }}-3.$(DOMAIN)
            # An unlisted pod would advertise its IP address, which changes.
            - name: MAINSTEM_ADVERTISE
              value: {{ $name }}-$(NODE_ID).$(DOMAIN)
            - name: MAINSTEM_CLUSTER_KEY
              value: /etc/mainstem/cluster.key
            {{- if .Values.zoneAsRack }}
            # Kubernetes copies this label from the machine to the pod.
            - name: NODE_ZONE
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            {{- end }}
            {{- range $key, $value := .Values.env }}
            - name: {{ quote $key }}
              value: {{ include "mainstem.text" (list (print "env." $key) $value) | quote }}
            {{- end }}
          {{- with .Values.secrets.env }}
          envFrom:
            {{- range . }}
            - secretRef: { name: {{ quote . }} }
            {{- end }}
          {{- end }}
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
          resources: {{ .Values.resources | default dict | toJson }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /mainstem-data }
            # No subPath, which would hide a rotation.
            - { name: key, mountPath: /etc/mainstem, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- range $index, $secret := .Values.secrets.files }}
            - { name: secret-{{ $index }}, mountPath: /etc/secrets/{{ $secret }}, readOnly: true }
            {{- end }}
      volumes:
        - name: key
          # 0440. The file belongs to root and the fsGroup.
          secret: { secretName: {{ .Values.secrets.clusterKey | default (printf "%s-key" $name) | quote }}, defaultMode: 288 }
        - name: tmp
          emptyDir: {}
        {{- range $index, $secret := .Values.secrets.files }}
        - name: secret-{{ $index }}
          secret: { secretName: {{ quote $secret }}, defaultMode: 288 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
