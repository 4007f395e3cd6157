apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  annotations:
    kvs.aryavarth.io/applied-hash: b68edf12b5592d49
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: orders-s1
    app.kubernetes.io/managed-by: kvs-operator
    app.kubernetes.io/name: kvs-store
    app.kubernetes.io/part-of: aryavarth-kvs
  name: orders-s1-server
  namespace: shop
  ownerReferences:
  - apiVersion: kvs.aryavarth.io/v1alpha1
    blockOwnerDeletion: false
    controller: true
    kind: KvsStore
    name: orders-s1
    uid: 11111111-2222-3333-4444-555555555555
