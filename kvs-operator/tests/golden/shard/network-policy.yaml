apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    kvs.aryavarth.io/applied-hash: 6f64a24c2e9633c6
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
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app: shop
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: backup
          app.kubernetes.io/instance: orders
          app.kubernetes.io/name: kvs-store
    ports:
    - port: 4000
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: server
          app.kubernetes.io/instance: orders-s1
          app.kubernetes.io/name: kvs-store
    - podSelector:
        matchLabels:
          kvs.aryavarth.io/shard-of: orders
    ports:
    - port: 4001
      protocol: TCP
  - ports:
    - port: 9090
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: server
      app.kubernetes.io/instance: orders-s1
      app.kubernetes.io/name: kvs-store
  policyTypes:
  - Ingress
