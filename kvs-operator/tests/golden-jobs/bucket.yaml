apiVersion: batch/v1
kind: Job
metadata:
  annotations:
    kvs.aryavarth.io/clean-up: 'true'
    owner: shop
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kvs-operator
    app.kubernetes.io/name: kvs-store
    app.kubernetes.io/part-of: aryavarth-kvs
    kvs.aryavarth.io/backup: monday
    team: shop
  name: monday-backup
  namespace: shop
  ownerReferences:
  - apiVersion: kvs.aryavarth.io/v1alpha1
    blockOwnerDeletion: false
    controller: true
    kind: KvsBackup
    name: monday
    uid: 99999999-8888-7777-6666-555555555555
spec:
  activeDeadlineSeconds: 21600
  backoffLimit: 4
  completions: 1
  parallelism: 1
  suspend: false
  template:
    metadata:
      annotations:
        inject: 'false'
        owner: shop
      labels:
        app.kubernetes.io/component: backup
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: kvs-operator
        app.kubernetes.io/name: kvs-store
        app.kubernetes.io/part-of: aryavarth-kvs
        kvs.aryavarth.io/backup: monday
        team: shop
        tier: data
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - /kvs-client
        - backup
        - s3://shop/orders/monday-99999999
        - --parents
        - --reuse
        - --termination-log=/dev/termination-log
        - --addr=orders.shop.svc:4000
        - --timeout=60
        - --output=json
        env:
        - name: KVS_BACKUP_REPORT_EXISTING
          value: 'true'
        - name: KVS_BACKUP_OF_STORE
          value: shop/orders
        - name: AWS_ENDPOINT_URL
          value: https://s3.example
        - name: AWS_REGION
          value: eu-west-1
        - name: AWS_CA_BUNDLE
          value: /etc/kvs-bucket/ca.crt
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
        image: localhost/aryavarth/kvs-server:0.1.0
        imagePullPolicy: IfNotPresent
        name: kvs-backup
        resources:
          limits:
            cpu: 500m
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
        - mountPath: /etc/kvs-bucket
          name: kvs-backups
          readOnly: true
        workingDir: /
      enableServiceLinks: false
      restartPolicy: Never
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - name: kvs-backups
        secret:
          defaultMode: 292
          items:
          - key: root.pem
            path: ca.crt
          optional: true
          secretName: ca
  ttlSecondsAfterFinished: 86400
