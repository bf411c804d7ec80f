# TLS with clients and between members. Members that run are moved there without a pause, and back when this is taken out.
# The Secret has tls.crt, tls.key and ca.crt, as cert-manager writes them for:
#
#   apiVersion: cert-manager.io/v1
#   kind: Certificate
#   metadata:
#     name: secured
#   spec:
#     secretName: secured-tls
#     dnsNames:
#       # Members know each other by these names, clients the ensemble by the other.
#       - "*.secured-headless.default.svc.cluster.local"
#       - secured.default.svc
#     usages: [server auth, client auth]
#     issuerRef:
#       name: YOUR-ISSUER
apiVersion: zkensemble.dev/v1alpha1
kind: ZkEnsemble
metadata:
  name: secured
spec:
  tls:
    client:
      secretName: secured-tls
      # Need: clients show a certificate that ca.crt vouches for. None: they need not.
      clientAuth: Need
      # With true, port 2181 still serves clients without TLS. With false, it accepts only TLS.
      plaintext: true
    quorum:
      secretName: secured-tls
