apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: orders
spec: {}
