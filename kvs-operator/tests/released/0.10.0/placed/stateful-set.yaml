apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    kvs.aryavarth.io/applied-hash: dee7bbfe2b7b46de
    kvs.aryavarth.io/template-hash: 9b19a00a85ef7bb5
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kvs-operator
    app.kubernetes.io/name: kvs-store
    app.kubernetes.io/part-of: aryavarth-kvs
  name: orders
  namespace: shop
  ownerReferences:
  - apiVersion: kvs.aryavarth.io/v1alpha1
    blockOwnerDeletion: false
    controller: true
    kind: KvsStore
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ordinals:
    start: 0
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/component: server
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: kvs-store
  serviceName: orders-peers
  template:
    metadata:
      annotations:
        example.com/scrape: 'false'
        kvs.aryavarth.io/config-hash: a55c81daf1dc0b07
      labels:
        app.kubernetes.io/component: server
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: kvs-operator
        app.kubernetes.io/name: kvs-store
        app.kubernetes.io/part-of: aryavarth-kvs
        team: shop
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: arch
                operator: In
                values:
                - amd64
      automountServiceAccountToken: false
      containers:
      - command:
        - /kvs-server
        - --config
        - /etc/kvs/config.yaml
        env:
        - name: KVS_HAS_DATA
          valueFrom:
            configMapKeyRef:
              key: has-data
              name: orders-config
              optional: true
        - name: TZ
          value: UTC
        image: localhost/aryavarth/kvs-server:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: admin
            scheme: HTTP
          periodSeconds: 10
          successThreshold: 1
          timeoutSeconds: 5
        name: kvs-server
        ports:
        - containerPort: 4000
          name: client
          protocol: TCP
        - containerPort: 4001
          name: peer
          protocol: TCP
        - containerPort: 9090
          name: admin
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: admin
            scheme: HTTP
          periodSeconds: 2
          successThreshold: 1
          timeoutSeconds: 5
        resources: {}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 3600
          httpGet:
            path: /livez
            port: admin
            scheme: HTTP
          periodSeconds: 1
          successThreshold: 1
          timeoutSeconds: 5
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - mountPath: /etc/kvs
          name: config
          readOnly: true
        - mountPath: /var/lib/kvs
          name: data
        - mountPath: /etc/kvs-tls
          name: tls
          readOnly: true
        - mountPath: /tmp
          name: scratch
      - image: registry.example/proxy:1
        name: proxy
        ports:
        - containerPort: 8443
          protocol: TCP
      dnsPolicy: ClusterFirst
      enableServiceLinks: false
      nodeSelector:
        disk: fast
      priorityClassName: important
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-server
      terminationGracePeriodSeconds: 90
      tolerations:
      - effect: NoSchedule
        key: dedicated
        operator: Equal
        value: kvs
      topologySpreadConstraints:
      - maxSkew: 2
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          defaultMode: 420
          items:
          - key: a55c81daf1dc0b07.config.yaml
            path: config.yaml
          name: orders-config
        name: config
      - name: tls
        secret:
          defaultMode: 288
          items:
          - key: tls.crt
            path: tls.crt
          - key: tls.key
            path: tls.key
          secretName: orders-certificate
      - emptyDir:
          sizeLimit: 16Mi
        name: scratch
  updateStrategy:
    rollingUpdate:
      partition: 1
    type: RollingUpdate
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: server
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: kvs-operator
        app.kubernetes.io/name: kvs-store
        app.kubernetes.io/part-of: aryavarth-kvs
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 1Gi
      volumeMode: Filesystem
