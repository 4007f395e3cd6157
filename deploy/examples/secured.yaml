# A store whose clients speak TLS and send a token. Create its Secrets first, in the same namespace:
#
#   kubectl create secret generic secured-token --from-literal=token="$(openssl rand -hex 32)"
#   kubectl create secret generic secured-tls --from-file=tls.crt --from-file=tls.key --from-file=ca.crt
#
# The certificate must have the DNS name secured.NAMESPACE.svc. The server reloads both Secrets without a restart.
apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: secured
spec:
  auth:
    mode: Token
    tokenSecretRef:
      name: secured-token
      key: token
  tls:
    # The mode Mutual also requires client certificates that ca.crt has signed.
    mode: Server
    secretName: secured-tls
    # With cert-manager, instead of secretName:
    #   issuerRef: {name: my-issuer}
  networkPolicy:
    # Without a list, all pods of this namespace may connect.
    clients:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: shop
        podSelector:
          matchLabels:
            app.kubernetes.io/name: checkout
