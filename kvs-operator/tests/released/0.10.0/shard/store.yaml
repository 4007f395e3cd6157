apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: orders-s1
spec:
  shardOf: {name: orders, number: 1, secretName: orders-shards-0a1b2c3d}
  networkPolicy: {clients: [{podSelector: {matchLabels: {app: shop}}}]}
