# Clients outside of the Kubernetes cluster. Each member has a load balancer of its own, and external-dns gives it a host name.
# Clients list every member, as they would list servers without Kubernetes:
#
#   external-1.example.com:2181,external-2.example.com:2181,external-3.example.com:2181
apiVersion: zkensemble.dev/v1alpha1
kind: ZkEnsemble
metadata:
  name: external
spec:
  service:
    perMember:
      type: LoadBalancer
      annotations:
        # {memberId} stands for the id of the member: 1, 2 and 3.
        external-dns.alpha.kubernetes.io/hostname: external-{memberId}.example.com
        # On EKS, this keeps the load balancers off the internet. With the AWS Load Balancer Controller, also name its class.
        # service.beta.kubernetes.io/aws-load-balancer-scheme: internal
      # loadBalancerClass: service.k8s.aws/nlb
      # Networks that clients connect from. Without it, everyone who reaches the load balancer can connect.
      loadBalancerSourceRanges:
        - 203.0.113.0/24
      # Members see the address of the client, not that of a node.
      externalTrafficPolicy: Local
