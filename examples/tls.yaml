# TLS with client certificates, and with a CA of your own from cert-manager. First create the issuer `zoo-ca`, as docs/tasks/tls.md shows.
apiVersion: zkensemble.dev/v1alpha1
kind: ZkEnsemble
metadata:
  name: secured
spec:
  tls:
    client:
      # cert-manager writes tls.crt, tls.key and ca.crt into this Secret. To provide the Secret yourself, remove both issuerRefs.
      secretName: secured-tls
      issuerRef:
        name: zoo-ca
      # Need: a TLS client must show a certificate that a CA in ca.crt signed. Want: it may show one. None: the members ask for no certificate.
      clientAuth: Need
      # With true, port 2181 still serves clients without TLS. Set it to false when all your clients use TLS.
      plaintext: true
    # TLS between the members. It may use the same Secret as TLS for clients.
    quorum:
      secretName: secured-tls
      issuerRef:
        name: zoo-ca
