apiVersion: v1
kind: Service
metadata:
  annotations:
    kvs.aryavarth.io/applied-hash: bb6a03251033b54d
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: orders-s1
    app.kubernetes.io/managed-by: kvs-operator
    app.kubernetes.io/name: kvs-store
    app.kubernetes.io/part-of: aryavarth-kvs
  name: orders-s1-peers
  namespace: shop
  ownerReferences:
  - apiVersion: kvs.aryavarth.io/v1alpha1
    blockOwnerDeletion: false
    controller: true
    kind: KvsStore
    name: orders-s1
    uid: 11111111-2222-3333-4444-555555555555
spec:
  clusterIP: None
  internalTrafficPolicy: Cluster
  ports:
  - name: client
    port: 4000
    protocol: TCP
    targetPort: client
  - name: peer
    port: 4001
    protocol: TCP
    targetPort: peer
  - name: admin
    port: 9090
    protocol: TCP
    targetPort: admin
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: orders-s1
    app.kubernetes.io/name: kvs-store
  sessionAffinity: None
  type: ClusterIP
