# An application with the proxy as its sidecar, in the nodes' namespace. docs/operating/containers.md says how to make the secret.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: shop}
  template:
    metadata:
      labels: {app.kubernetes.io/name: shop}
    spec:
      securityContext: {fsGroup: 991}
      # An init container that restarts is a sidecar: it starts before the application, and stops after it.
      initContainers:
        - name: proxy
          image: kintsugi:0.10.0
          restartPolicy: Always
          # The proxy refuses a file that its group can read, so it gets a copy of the secret.
          command:
            - sh
            - -ec
            - |
              install -m 600 /etc/kintsugi/shop.conf /var/lib/kintsugi/shop.conf
              exec kintsugi proxy /var/lib/kintsugi/shop.conf --http-listen=0.0.0.0:7400
          ports:
            - {name: proxy-metrics, containerPort: 7400}
          # Not /readyz, so that the application can start while the cluster is down.
          startupProbe:
            httpGet: {path: /metrics, port: 7400}
            periodSeconds: 1
            failureThreshold: 60
          securityContext:
            runAsNonRoot: true
            runAsUser: 991
            runAsGroup: 991
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: proxy-data, mountPath: /var/lib/kintsugi}
            - {name: proxy-secrets, mountPath: /etc/kintsugi, readOnly: true}
      containers:
        # Put your application here.
        - name: shop
          image: registry.example.com/shop
          env:
            - name: PASSWORD
              valueFrom:
                secretKeyRef: {name: shop, key: password}
            - {name: REDIS_URL, value: "redis://:$(PASSWORD)@localhost:6379"}
      volumes:
        - name: proxy-data
          emptyDir: {}
        - name: proxy-secrets
          secret: {secretName: shop, defaultMode: 0440}
