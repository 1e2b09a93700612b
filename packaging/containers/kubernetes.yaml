# Three nodes, for Kubernetes 1.32 or later. docs/operating/containers.md says how to make the image and the secret.
apiVersion: v1
kind: Service
metadata:
  name: kintsugi-peers
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: kintsugi}
  ports:
    - {name: peer, port: 7101}
    - {name: heartbeats, port: 7101, protocol: UDP}
    - {name: chunks, port: 7501}
    - {name: postgres-peer, port: 7801}
---
apiVersion: v1
kind: Service
metadata:
  name: kintsugi
spec:
  selector: {app.kubernetes.io/name: kintsugi}
  ports:
    - {name: redis, port: 7001}
    - {name: postgres, port: 7201}
    - {name: s3, port: 7301}
    - {name: console, port: 7401}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kintsugi
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: kintsugi}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kintsugi
spec:
  serviceName: kintsugi-peers
  replicas: 3
  # A pod's index is its node's number.
  ordinals: {start: 1}
  # No node is ready until the others have started.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update would take down a second pod while one is down. So pods are updated by hand, one at a time.
  updateStrategy: {type: OnDelete}
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: kintsugi}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kintsugi}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 991
        runAsGroup: 991
        fsGroup: 991
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: kintsugi}
      containers:
        - name: kintsugi
          image: kintsugi:0.10.0
          args:
            - serve
            # The volume's root belongs to root, so the node makes a directory of its own.
            - --dir=/var/lib/kintsugi/node
            - --seed=/etc/kintsugi/cluster.seed
            - --password-file=/etc/kintsugi/password
            - --redis-listen=0.0.0.0:7001
            - --peer-listen=0.0.0.0:7101
            # A third of the memory limit.
            - --max-memory=1365mb
            # For Redis clients that write only to a master, such as valkey-glide and StackExchange.Redis:
            # - --redis-role=master
          env:
            - name: KINTSUGI_NODE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
          ports:
            - {name: redis, containerPort: 7001}
            - {name: postgres, containerPort: 7201}
            - {name: s3, containerPort: 7301}
            - {name: console, containerPort: 7401}
            - {name: peer, containerPort: 7101}
            - {name: heartbeats, containerPort: 7101, protocol: UDP}
            - {name: chunks, containerPort: 7501}
            - {name: postgres-peer, containerPort: 7801}
          # Fails only if the node is stalled, and not while it loads data or waits for its peers.
          livenessProbe:
            httpGet: {path: /livez, port: 7401}
            periodSeconds: 10
            failureThreshold: 6
          # Waits until the node's replicas count again, so that the disruption budget lets no second pod go before.
          readinessProbe:
            httpGet: {path: /syncedz, port: 7401}
            periodSeconds: 2
            failureThreshold: 2
          resources:
            requests: {cpu: "1", memory: 4Gi}
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kintsugi}
            - {name: secrets, mountPath: /etc/kintsugi, readOnly: true}
            - {name: shm, mountPath: /dev/shm}
            - {name: scratch, mountPath: /var/tmp}
      volumes:
        # The archive is replayed here, to verify or restore it.
        - name: scratch
          emptyDir: {}
        # For PostgreSQL's parallel queries.
        - name: shm
          emptyDir: {medium: Memory, sizeLimit: 256Mi}
        - name: secrets
          secret: {secretName: kintsugi, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
