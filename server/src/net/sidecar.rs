//! Recognizes the connections that the sidecar of a service mesh forwards. All of them come from one address.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The source addresses of Istio's sidecar.
const ISTIO: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(127, 0, 0, 6)), IpAddr::V6(Ipv6Addr::new(0, 0, 0, 0, 0, 0, 0, 6))];
/// A sidecar may have one connection for so many bytes of the memory limit.
const BYTES_PER_CONNECTION: usize = 256 << 10;

/// How many connections `remote` may have in a pod, whatever `maxClientCnxns` is. Linkerd's sidecar has the address of the pod.
pub fn allowance(remote: IpAddr, local: IpAddr, memory_limit: usize) -> usize {
    let (remote, local) = (remote.to_canonical(), local.to_canonical());
    let is_sidecar = ISTIO.contains(&remote) || remote == local && !local.is_loopback();
    if is_sidecar { memory_limit / BYTES_PER_CONNECTION } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: behind a sidecar, a member took 60 clients in all.
    #[test]
    fn only_a_sidecar_has_connections_by_the_memory() {
        let most = |remote: &str, local: &str| {
            allowance(remote.parse().expect("an address"), local.parse().expect("an address"), 1 << 30)
        };
        assert_eq!(
            ["::ffff:127.0.0.6", "::6", "10.0.0.1", "10.0.0.2"].map(|remote| most(remote, "10.0.0.1")),
            [4096, 4096, 4096, 0]
        );
        assert_eq!(most("127.0.0.1", "127.0.0.1"), 0);
    }
}
