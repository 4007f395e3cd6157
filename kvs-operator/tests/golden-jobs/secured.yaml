apiVersion: batch/v1
kind: Job
metadata:
  annotations:
    kvs.aryavarth.io/clean-up: 'true'
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kvs-operator
    app.kubernetes.io/name: kvs-store
    app.kubernetes.io/part-of: aryavarth-kvs
    kvs.aryavarth.io/backup: monday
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
      labels:
        app.kubernetes.io/component: backup
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: kvs-operator
        app.kubernetes.io/name: kvs-store
        app.kubernetes.io/part-of: aryavarth-kvs
        kvs.aryavarth.io/backup: monday
    spec:
      affinity:
        podAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  statefulset.kubernetes.io/pod-name: orders-0
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - command:
        - /kvs-client
        - backup
        - /backups/shop/nightly/monday-99999999
        - --parents
        - --reuse
        - --termination-log=/dev/termination-log
        - --addr=orders.shop.svc:4443
        - --timeout=60
        - --output=json
        - --token-file=/etc/kvs-auth/tokens
        - --tls-ca=/etc/kvs-tls/ca.crt
        - --tls-server-name=orders.shop.svc
        - --tls-cert=/etc/kvs-tls/tls.crt
        - --tls-key=/etc/kvs-tls/tls.key
        - --remove=sunday-00000000
        env:
        - name: KVS_BACKUP_REPORT_EXISTING
          value: 'true'
        - name: KVS_BACKUP_OF_STORE
          value: shop/orders
        image: localhost/aryavarth/kvs-server:0.1.0
        imagePullPolicy: IfNotPresent
        name: kvs-backup
        resources:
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
        - mountPath: /backups
          name: kvs-backups
        - mountPath: /etc/kvs-auth
          name: auth
          readOnly: true
        - mountPath: /etc/kvs-tls
          name: tls
          readOnly: true
      enableServiceLinks: false
      imagePullSecrets:
      - name: registry
      nodeSelector:
        disk: fast
      restartPolicy: Never
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      tolerations:
      - key: dedicated
        operator: Exists
      volumes:
      - name: kvs-backups
        persistentVolumeClaim:
          claimName: backups
      - name: auth
        secret:
          defaultMode: 288
          items:
          - key: token
            path: tokens
          secretName: orders-token
      - name: tls
        secret:
          defaultMode: 288
          items:
          - key: ca.crt
            path: ca.crt
          - key: tls.crt
            path: tls.crt
          - key: tls.key
            path: tls.key
          secretName: orders-tls
  ttlSecondsAfterFinished: 86400
