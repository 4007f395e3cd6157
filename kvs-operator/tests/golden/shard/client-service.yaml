apiVersion: v1
kind: Service
metadata:
  annotations:
    kvs.aryavarth.io/applied-hash: 900e050646f4ad30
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
  internalTrafficPolicy: Cluster
  ports:
  - name: client
    port: 4000
    protocol: TCP
    targetPort: client
  selector:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: orders-s1
    app.kubernetes.io/name: kvs-store
  sessionAffinity: None
  type: ClusterIP
