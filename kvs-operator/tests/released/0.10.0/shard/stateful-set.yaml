apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    kvs.aryavarth.io/applied-hash: 3a5978b7963381f0
    kvs.aryavarth.io/members: '1'
    kvs.aryavarth.io/template-hash: a91365e891c83864
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: orders-s1
    app.kubernetes.io/managed-by: kvs-operator
    app.kubernetes.io/name: kvs-store
    app.kubernetes.io/part-of: aryavarth-kvs
  name: orders-s1
  namespace: shop
  ownerReferences:
  - apiVersion: kvs.aryavarth.io/v1alpha1
    blockOwnerDeletion: false
    controller: true
    kind: KvsStore
    name: orders-s1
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
      app.kubernetes.io/instance: orders-s1
      app.kubernetes.io/name: kvs-store
  serviceName: orders-s1-peers
  template:
    metadata:
      annotations:
        kvs.aryavarth.io/config-hash: 1c5a93e0740ea8ca
      labels:
        app.kubernetes.io/component: server
        app.kubernetes.io/instance: orders-s1
        app.kubernetes.io/managed-by: kvs-operator
        app.kubernetes.io/name: kvs-store
        app.kubernetes.io/part-of: aryavarth-kvs
        kvs.aryavarth.io/shard-of: orders
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: server
                  app.kubernetes.io/instance: orders-s1
                  app.kubernetes.io/name: kvs-store
              topologyKey: kubernetes.io/hostname
            weight: 100
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: server
                  app.kubernetes.io/instance: orders-s1
                  app.kubernetes.io/name: kvs-store
              topologyKey: topology.kubernetes.io/zone
            weight: 50
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  kvs.aryavarth.io/shard-of: orders
              topologyKey: kubernetes.io/hostname
            weight: 20
      automountServiceAccountToken: false
      containers:
      - command:
        - /kvs-server
        - --config
        - /etc/kvs/shard.yaml
        - --replication-members
        - orders-s1-0.orders-s1-peers.shop.svc:4001
        - --replication-self
        - $(MEMBER_NAME).orders-s1-peers.shop.svc:4001
        - --replication-secret-file
        - /etc/kvs-peers/key
        - --sync
        - always
        env:
        - name: MEMBER_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: KVS_REPLICATION_FOUNDED
          valueFrom:
            configMapKeyRef:
              key: founded
              name: orders-s1-config
              optional: true
        image: localhost/aryavarth/kvs-server:0.1.0
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 3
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
        - mountPath: /etc/kvs-peers
          name: kvs-peers
          readOnly: true
        - mountPath: /etc/kvs-shards
          name: kvs-shards
          readOnly: true
      dnsPolicy: ClusterFirst
      enableServiceLinks: false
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
      serviceAccountName: orders-s1-server
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: server
            app.kubernetes.io/instance: orders-s1
            app.kubernetes.io/name: kvs-store
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          defaultMode: 420
          items:
          - key: 1c5a93e0740ea8ca.shard.yaml
            path: shard.yaml
          name: orders-s1-config
        name: config
      - name: kvs-peers
        secret:
          defaultMode: 288
          items:
          - key: key
            path: key
          secretName: orders-s1-peers-11111111
      - name: kvs-shards
        secret:
          defaultMode: 288
          items:
          - key: key
            path: key
          secretName: orders-shards-0a1b2c3d
  updateStrategy:
    rollingUpdate:
      partition: 0
    type: RollingUpdate
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: server
        app.kubernetes.io/instance: orders-s1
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
