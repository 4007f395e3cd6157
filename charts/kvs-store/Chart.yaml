apiVersion: v2
name: kvs-store
description: A KvsStore of Aryavarth KVS, which the operator of the chart kvs-operator manages
type: application
version: 0.10.0
appVersion: "0.10.0"
kubeVersion: ">=1.31.0-0"
keywords: [key-value, database, store]
maintainers:
  - {name: Aryavarth}
# charts/check compares the annotations with the chart's resources.
annotations:
  artifacthub.io/category: database
  artifacthub.io/license: Apache-2.0
  artifacthub.io/prerelease: "true"
  artifacthub.io/images: |
    - name: kvs-server
      image: localhost/aryavarth/kvs-server:0.10.0
