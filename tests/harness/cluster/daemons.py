"""The daemons of Kubernetes: their configuration, their credentials, their command lines.

Who may do what is as on any cluster (Node and RBAC authorization); who one is, is said by a token. One certificate serves the API, and
shows kubelets that the API calls them.
"""

import json
import secrets
from collections.abc import Iterable
from pathlib import Path

from machine import BIN, HERE, KUBE, KUBERNETES, Machine, Place, run

DOMAIN = "cluster.local"
# A second domain of the same cluster, for tests of another cluster domain.
OTHER_DOMAIN = "other.example"
ADMIN = "admin"
# Seconds until a node that says nothing is not ready: shorter than by default (50).
NODE_GRACE_S = 16
# How long DNS keeps an answer, also that a name is missing. GKE and AKS have this time.
DNS_CACHE_S = 30
# Each node has this taint, as in a dedicated pool. Only admission gives pods its toleration.
POOL = {"key": "zkensemble.dev/test-pool", "value": "dedicated", "effect": "NoSchedule"}


def api(place: Place) -> str:
    return f"https://{place.control_plane}:6443"


def make_credentials(place: Place, nodes: Iterable[Machine]) -> None:
    """The certificates, and a kubeconfig with a token for each user."""
    ca, tls = place.dir / "ca", place.dir / "api"
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "3650"]
    run("openssl", "req", "-x509", *key, "-subj", f"/CN={place.name}", "-keyout", f"{ca}.key", "-out", f"{ca}.crt")
    names = ["kubernetes", "kubernetes.default", "kubernetes.default.svc", f"kubernetes.default.svc.{DOMAIN}"]
    addresses = [place.control_plane, f"{place.prefix}.128.1"]
    san = ",".join([*(f"DNS:{name}" for name in names), *(f"IP:{address}" for address in addresses)])
    run("openssl", "req", "-x509", *key, "-CA", f"{ca}.crt", "-CAkey", f"{ca}.key", "-subj", "/O=system:masters/CN=kube-apiserver",
        "-addext", f"subjectAltName={san}", "-addext", "basicConstraints=critical,CA:FALSE", "-keyout", f"{tls}.key", "-out", f"{tls}.crt")  # fmt: skip
    users = {ADMIN: "system:masters", "system:kube-controller-manager": "", "system:kube-scheduler": "", "system:kube-proxy": ""}
    users |= {f"system:node:{node.host}": "system:nodes" for node in nodes}
    tokens = {user: secrets.token_hex(16) for user in users}
    lines = [f'{tokens[user]},{user},{user},"{groups}"\n' for user, groups in users.items()]
    (place.dir / "tokens.csv").write_text("".join(lines))
    for user, token in tokens.items():
        write_kubeconfig(place, user, token)


def kubeconfig(place: Place, user: str = ADMIN) -> Path:
    return place.dir / f"{user.rpartition(':')[2]}.kubeconfig"


def write_kubeconfig(place: Place, user: str, token: str) -> None:
    path = kubeconfig(place, user)
    name = place.name
    path.touch(0o600)
    write_json(path, {
        "apiVersion": "v1", "kind": "Config", "current-context": name,
        "clusters": [{"name": name, "cluster": {"server": api(place), "certificate-authority": str(place.dir / "ca.crt")}}],
        "users": [{"name": user, "user": {"token": token}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": user}}],
    })  # fmt: skip


def write_json(path: Path, value: object) -> Path:
    path.write_text(json.dumps(value, indent=1) + "\n")
    return path


def flags(**values: object) -> list[str]:
    return [f"--{name.replace('_', '-')}={value}" for name, value in values.items()]


def serve_api(machine: Machine) -> None:
    """etcd and the API server."""
    place = machine.place
    keys = place.dir / "api"
    # As the firewall of a private cluster does. Addresses of services are translated before this rule sees them.
    machine.run(
        "nft",
        "-f",
        "-",
        input=f"""table ip private {{
    chain output {{
        type filter hook output priority filter
        ip daddr {place.pods} tcp flags & (syn | ack) == syn drop
    }}
}}
""",
    )
    tolerations = {"apiVersion": "podtolerationrestriction.admission.k8s.io/v1alpha1", "kind": "Configuration", "default": [POOL]}
    admission = write_json(machine.dir / "admission.json", {
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
        "plugins": [{"name": "PodTolerationRestriction", "configuration": tolerations}],
    })  # fmt: skip
    # What a test writes need not survive a power cut of the host.
    machine.serve("etcd", BIN / "etcd", "--unsafe-no-fsync", *flags(data_dir=machine.dir / "etcd", log_level="warn"))
    machine.serve("kube-apiserver", KUBE / "kube-apiserver", *flags(
        etcd_servers="http://127.0.0.1:2379", bind_address=machine.address, service_cluster_ip_range=place.services,
        authorization_mode="Node,RBAC", allow_privileged="true",
        enable_admission_plugins="NodeRestriction,PodTolerationRestriction,OwnerReferencesPermissionEnforcement",
        admission_control_config_file=admission,
        token_auth_file=place.dir / "tokens.csv", tls_cert_file=f"{keys}.crt", tls_private_key_file=f"{keys}.key",
        kubelet_client_certificate=f"{keys}.crt", kubelet_client_key=f"{keys}.key", kubelet_preferred_address_types="InternalIP",
        service_account_issuer=f"https://kubernetes.default.svc.{DOMAIN}", service_account_key_file=f"{keys}.crt",
        service_account_signing_key_file=f"{keys}.key",
    ))  # fmt: skip


def serve_controllers(machine: Machine, has_nodes: bool) -> None:
    """Starts the daemons that need the API: controllers, scheduler and DNS."""
    place = machine.place
    machine.serve("kube-controller-manager", KUBE / "kube-controller-manager", *flags(
        kubeconfig=kubeconfig(place, "system:kube-controller-manager"), leader_elect="false", secure_port=0,
        use_service_account_credentials="true", root_ca_file=place.dir / "ca.crt", service_account_private_key_file=place.dir / "api.key",
        node_monitor_grace_period=f"{NODE_GRACE_S}s", node_monitor_period="2s", kube_api_qps=200, kube_api_burst=300,
        # Without nodes no volume is bound and no traffic flows. With thousands of pods, these controllers would keep a core busy.
        controllers="*" if has_nodes else "*,-persistentvolume-binder,-endpoint,-endpointslice",
    ))  # fmt: skip
    machine.serve("kube-scheduler", KUBE / "kube-scheduler", *flags(
        kubeconfig=kubeconfig(place, "system:kube-scheduler"), leader_elect="false", secure_port=0,
    ))  # fmt: skip
    # The proxy for traffic from the host, so that it depends on no node. A proxy needs a node name, so it uses that of the
    # first.
    serve_services(machine, f"{place.name}-n1")
    names = machine.dir / "Corefile"
    names.write_text(f""".:53 {{
    errors
    kubernetes {DOMAIN} {OTHER_DOMAIN} {{
        kubeconfig {kubeconfig(place)}
        ttl {DNS_CACHE_S}
    }}
    cache {DNS_CACHE_S}
}}
""")
    machine.serve("coredns", BIN / "coredns", "-conf", names)


def serve_containers(machine: Machine) -> None:
    config = machine.dir / "containerd.toml"
    networks = machine.dir / "cni"
    networks.mkdir(exist_ok=True)
    write_json(networks / "10-pods.conflist", {"cniVersion": "1.0.0", "name": "pods", "plugins": [{
        "type": "bridge", "bridge": "pods", "isDefaultGateway": True, "hairpinMode": True,
        "ipam": {"type": "host-local", "dataDir": "/run/cni", "ranges": [[{"subnet": machine.pods}]]},
    }]})  # fmt: skip
    # Debian's containerd knows no later version of this file, and the newest containerd still reads it.
    config.write_text(f"""version = 2
# These two make folders of the host.
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.nri.v1.nri"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
disable_apparmor = true
restrict_oom_score_adj = {json.dumps(not may_lower_oom_score())}
[plugins."io.containerd.grpc.v1.cri".registry]
config_path = "{machine.place.dir / "registries"}"
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{KUBERNETES / "cni"}"
conf_dir = "{networks}"
""")
    machine.serve("containerd", BIN / "containerd", "--config", config)


def may_lower_oom_score() -> bool:
    """Root without CAP_SYS_RESOURCE may not, and a container that asks for it would not start."""
    try:
        run("sh", "-c", "echo -998 >/proc/self/oom_score_adj")
    except RuntimeError:
        return False
    return True


def serve_node(machine: Machine) -> None:
    """Starts the daemons that need the API and containerd: kubelet, proxy and provisioner."""
    place = machine.place
    user = kubeconfig(place, f"system:node:{machine.host}")
    kubelet = write_json(machine.dir / "kubelet.json", {
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "address": machine.address, "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "authentication": {"anonymous": {"enabled": False}, "x509": {"clientCAFile": str(place.dir / "ca.crt")}},
        "cgroupDriver": "cgroupfs", "cgroupRoot": f"/{place.name}/{machine.name}", "failCgroupV1": False, "failSwapOn": False,
        "clusterDNS": [place.control_plane], "clusterDomain": DOMAIN, "resolvConf": "", "registerWithTaints": [POOL],
        "volumePluginDir": "/var/lib/kubelet/volumeplugins", "serializeImagePulls": False,
        # Quick to see a full disk, and that it has free space again.
        "nodeStatusUpdateFrequency": "4s", "evictionPressureTransitionPeriod": "15s", "volumeStatsAggPeriod": "5s",
        "evictionHard": {"memory.available": "100Mi", "nodefs.available": "10%", "imagefs.available": "10%"},
        # No registry has the images, so a full disk must not remove them. Debian's containerd cannot pin an image.
        "imageMinimumGCAge": "8760h",
    })  # fmt: skip
    machine.serve("kubelet", KUBE / "kubelet", *flags(config=kubelet, kubeconfig=user, hostname_override=machine.host, node_ip=machine.address))
    serve_services(machine, machine.host)
    machine.serve("provisioner", "python3", HERE / "provisioner.py", kubeconfig(place), machine.host)


def serve_services(machine: Machine, node: str) -> None:
    """Translates addresses of services, as the proxy of a node."""
    place = machine.place
    proxy = write_json(machine.dir / "kube-proxy.json", {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration", "mode": "nftables",
        "clientConnection": {"kubeconfig": str(kubeconfig(place, "system:kube-proxy"))}, "clusterCIDR": place.pods,
        # Zero leaves the kernel's own settings, which are the host's too.
        "conntrack": {"maxPerCore": 0, "min": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
    })  # fmt: skip
    machine.serve("kube-proxy", KUBE / "kube-proxy", *flags(config=proxy, hostname_override=node))
