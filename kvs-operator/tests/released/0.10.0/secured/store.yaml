apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: orders
spec:
  auth: {mode: Token, tokenSecretRef: {name: orders-token, key: token}}
  tls: {mode: Mutual, issuerRef: {name: shop-ca, kind: ClusterIssuer}}
  networkPolicy:
    clients:
    - {podSelector: {matchLabels: {app: shop}}}
    - {namespaceSelector: {matchExpressions: [{key: team, operator: In, values: [shop, audit]}]}}
    - {ipBlock: {cidr: 192.168.0.0/16, except: [192.168.9.0/24]}}
  service:
    type: LoadBalancer
    port: 4443
    internalTrafficPolicy: Local
    externalTrafficPolicy: Local
    loadBalancerSourceRanges: [192.168.0.0/16]
  monitoring: {podMonitor: Enabled, labels: {release: prometheus}}
