# A spec, and its archiver in the form of operator 0.10.0.
archiver:
  apiVersion: apps/v1
  kind: Deployment
  metadata:
    annotations:
      kvs.aryavarth.io/template-hash: bcf7498b3b3da203
    labels:
      app.kubernetes.io/component: backup
      app.kubernetes.io/instance: orders
      app.kubernetes.io/managed-by: kvs-operator
      app.kubernetes.io/name: kvs-store
      app.kubernetes.io/part-of: aryavarth-kvs
      kvs.aryavarth.io/archiver: orders
    name: orders-archiver
    namespace: shop
    ownerReferences:
    - apiVersion: kvs.aryavarth.io/v1alpha1
      blockOwnerDeletion: false
      controller: true
      kind: KvsStore
      name: orders
      uid: 11111111-2222-3333-4444-555555555555
  spec:
    replicas: 0
    selector:
      matchLabels:
        kvs.aryavarth.io/archiver: orders
    strategy:
      rollingUpdate:
        maxSurge: 0
        maxUnavailable: 1
      type: RollingUpdate
    template:
      metadata:
        labels:
          app.kubernetes.io/component: backup
          app.kubernetes.io/instance: orders
          app.kubernetes.io/managed-by: kvs-operator
          app.kubernetes.io/name: kvs-store
          app.kubernetes.io/part-of: aryavarth-kvs
          kvs.aryavarth.io/archiver: orders
          team: shop
      spec:
        automountServiceAccountToken: false
        containers:
        - command:
          - /kvs-client
          - archive
          - s3://shop/orders
          - --addr=orders.shop.svc:4000
          - --timeout=60
          - --output=json
          - --token-file=/etc/kvs-auth/tokens
          env:
          - name: AWS_ACCESS_KEY_ID
            valueFrom:
              secretKeyRef:
                key: AWS_ACCESS_KEY_ID
                name: keys
                optional: true
          - name: AWS_SECRET_ACCESS_KEY
            valueFrom:
              secretKeyRef:
                key: AWS_SECRET_ACCESS_KEY
                name: keys
                optional: true
          - name: AWS_SESSION_TOKEN
            valueFrom:
              secretKeyRef:
                key: AWS_SESSION_TOKEN
                name: keys
                optional: true
          - name: HTTPS_PROXY
            value: http://proxy.example:3128
          - name: KVS_BUCKET_KEYS_DIR
            value: /etc/kvs-bucket-keys
          image: localhost/aryavarth/kvs-server:0.10.0
          imagePullPolicy: IfNotPresent
          name: kvs-archiver
          readinessProbe:
            exec:
              command:
              - /kvs-client
              - --version
            periodSeconds: 30
            timeoutSeconds: 10
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 10m
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
          volumeMounts:
          - mountPath: /etc/kvs-auth
            name: auth
            readOnly: true
          - mountPath: /etc/kvs-bucket-keys
            name: kvs-bucket-keys
            readOnly: true
          workingDir: /
        enableServiceLinks: false
        restartPolicy: Always
        securityContext:
          fsGroup: 65532
          fsGroupChangePolicy: OnRootMismatch
          runAsGroup: 65532
          runAsNonRoot: true
          runAsUser: 65532
          seccompProfile:
            type: RuntimeDefault
        tolerations:
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 5
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 5
        - key: dedicated
          operator: Exists
        volumes:
        - name: auth
          secret:
            defaultMode: 288
            items:
            - key: token
              path: tokens
            secretName: keys
        - name: kvs-bucket-keys
          secret:
            defaultMode: 288
            items:
            - key: AWS_ACCESS_KEY_ID
              path: AWS_ACCESS_KEY_ID
            - key: AWS_SECRET_ACCESS_KEY
              path: AWS_SECRET_ACCESS_KEY
            - key: AWS_SESSION_TOKEN
              path: AWS_SESSION_TOKEN
            optional: true
            secretName: keys
spec:
  archive:
    target:
      objectStorage:
        bucket: shop
        credentialsSecretRef:
          name: keys
  auth:
    mode: Token
    tokenSecretRef:
      key: token
      name: keys
  image: localhost/aryavarth/kvs-server:0.10.0
  podTemplate:
    metadata:
      labels:
        team: shop
    spec:
      containers:
      - env:
        - name: HTTPS_PROXY
          value: http://proxy.example:3128
        name: kvs-server
      tolerations:
      - key: dedicated
        operator: Exists
  resources:
    limits:
      memory: 1Gi
    requests:
      cpu: 500m
