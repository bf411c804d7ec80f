//! The ensemble on Kubernetes to which a member belongs, by the host names in its `zoo.cfg`.
//!
//! A volume stores the members by their host names. On a copy of the volume, those are the pods of the original. A member
//! that dialled them could form a second quorum with one of them.

use zk_core::config::Membership;
use zk_jute::ServerId;

/// The parts that the hosts of one ensemble share: `NAME-POD.NAME-headless.NAMESPACE.svc.DOMAIN`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Home {
    name: String,
    namespace: String,
    domain: String,
}

impl Home {
    /// `None` unless all members are pods of one ensemble.
    pub(super) fn of(members: &Membership) -> Option<Self> {
        let mut homes =
            members.members.values().flat_map(|member| &member.line.quorum).map(|at| Self::parse(&at.host));
        let (home, _) = homes.next()??;
        homes.all(|other| other.is_some_and(|(other, _)| other == home)).then_some(home)
    }

    /// `members` as pods of `namespace`. A restore into another namespace also copies the ConfigMap with the host names of the
    /// original, and it starts the pods before the operator can correct that.
    pub(super) fn moved(members: Membership, namespace: Option<&str>) -> Membership {
        match Self::of(&members).zip(namespace) {
            Some((home, namespace)) => Self { namespace: namespace.to_owned(), ..home }.rename(&members),
            None => members,
        }
    }

    /// `NAME.NAMESPACE` of each member. `None` if one is no such pod: other members may then know it by another name.
    pub fn ids_of(members: &Membership) -> Option<Vec<String>> {
        let hosts = members.members.values().flat_map(|member| &member.line.quorum);
        hosts
            .map(|at| Self::parse(&at.host).map(|(home, _)| format!("{}.{}", home.name, home.namespace)))
            .collect()
    }

    /// The home of a host, and its part `POD`.
    fn parse(host: &str) -> Option<(Self, &str)> {
        let (pod, rest) = host.split_once('.')?;
        let (name, rest) = rest.split_once("-headless.")?;
        let (namespace, domain) = rest.split_once(".svc.")?;
        let pod = pod.strip_prefix(name)?.strip_prefix('-')?;
        Some((
            Self { name: name.to_owned(), namespace: namespace.to_owned(), domain: domain.to_owned() },
            pod,
        ))
    }

    /// If `members` were copied from another ensemble: the same members as pods of this one. A configuration that has this
    /// member at home is no copy, because a user may add pods of another namespace in a migration.
    pub fn adopt(&self, members: &Membership, my_id: ServerId) -> Option<Membership> {
        let own = members.line(my_id).and_then(|line| Self::parse(&line.quorum.first()?.host));
        let original = own.map(|(home, _)| home).or_else(|| Self::of(members))?;
        let is_copy = (&original.name, &original.namespace) != (&self.name, &self.namespace);
        is_copy.then(|| self.rename(members))
    }

    fn rename(&self, members: &Membership) -> Membership {
        let Self { name, namespace, domain } = self;
        let mut adopted = members.clone();
        for line in adopted.members.values_mut().map(|member| &mut member.line) {
            let for_clients = line.client.iter_mut().chain(&mut line.secure_client);
            for at in line.quorum.iter_mut().chain(&mut line.election).chain(for_clients) {
                if let Some((_, pod)) = Self::parse(&at.host) {
                    at.host = format!("{name}-{pod}.{name}-headless.{namespace}.svc.{domain}");
                }
            }
        }
        adopted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(hosts: &[&str]) -> Membership {
        let line = |(id, host)| format!("server.{id}={host}:2888:3888;2181\n");
        Membership::parse(&(1..).zip(hosts).map(line).collect::<String>()).expect("members")
    }

    #[test]
    fn the_namespace_of_the_pod_overrules_that_of_the_file() {
        let pod = |namespace| members(&[&format!("zoo-0.zoo-headless.{namespace}.svc.cluster.local")]);
        assert_eq!(Home::moved(pod("prod"), Some("drill")), pod("drill"));
        assert_eq!(Home::moved(pod("prod"), None), pod("prod"));
        assert_eq!(Home::moved(members(&["10.0.0.2"]), Some("drill")), members(&["10.0.0.2"]));
    }

    #[test]
    fn only_the_members_of_another_ensemble_are_adopted() {
        let own = [
            "zoo-0.zoo-headless.drill.svc.cluster.local",
            "zoo-observer-0.zoo-headless.drill.svc.cluster.local",
        ];
        let home = Home::of(&members(&own)).expect("one ensemble");
        let with = |old, new| own.map(|host| host.replace(old, new));
        let adopted = |hosts: [&str; 2], id| home.adopt(&members(&hosts), ServerId(id));
        for [first, second] in [with("drill", "prod"), with("zoo", "zoo-2")] {
            assert_eq!(adopted([&first, &second], 1), Some(members(&own)));
            assert_eq!(adopted([&first, &second], 7), Some(members(&own)), "a member that was removed");
            assert_eq!(adopted([own[0], &second], 1), None, "a migration");
            assert_eq!(Home::of(&members(&[own[0], &second])), None);
        }
        let ids = |other: &str| Home::ids_of(&members(&[own[0], other])).map(|ids| ids.join(","));
        assert_eq!(ids(&with("drill", "prod")[1]).as_deref(), Some("zoo.drill,zoo.prod"), "a migration");
        assert_eq!(ids("10.0.0.2"), None);
        let [first, second] = with("cluster.local", "clusterset.local");
        for hosts in [own, [&first, &second], ["zk1.example.com", "10.0.0.2"]] {
            assert_eq!(adopted(hosts, 1), None, "{hosts:?}");
        }
    }
}
