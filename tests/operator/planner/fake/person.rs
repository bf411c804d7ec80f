//! A user who pastes the command that the status names.

use std::time::Duration;

use serde_json::Value;
use zk_crd::{FENCE, LEAD, PAUSE, RECOVER, REPLACE, RESYNC};
use zk_plan::MemberId;

use super::Fake;

fn merge(into: &mut Value, patch: Value) {
    match patch {
        Value::Object(fields) => {
            for (name, value) in fields {
                match into.as_object_mut() {
                    Some(object) if value.is_null() => drop(object.remove(&name)),
                    _ => merge(&mut into[name], value),
                }
            }
        }
        other => *into = other,
    }
}

impl Fake {
    /// The command in the last status.
    pub(crate) fn next_command(&self) -> Option<String> {
        Some(self.ensemble.status.as_ref()?.next_command.as_ref()?.command.clone())
    }

    /// Does what `command` does on a cluster.
    pub(crate) fn obey(&mut self, command: &str) {
        if let Some((first, rest)) = command.split_once(" && ") {
            self.obey(first);
            return self.obey(rest);
        }

        let mut words: Vec<&str> = command.split(' ').collect();
        if let Some(at) = words.iter().position(|word| *word == "-n") {
            assert_eq!(words.drain(at..at + 2).nth(1), self.ensemble.metadata.namespace.as_deref());
        }
        let id = |pod: &str| {
            let mut rows = self.ensemble.status.iter().flat_map(|status| &status.members);
            rows.find(|row| row.name == pod).expect("the command names a member").id
        };
        match words[1..] {
            ["zk", "resync", "zoo", pod] => self.annotate(RESYNC, &format!("{}@{}", id(pod), self.now)),
            ["zk", "replace", "zoo", pod] => self.annotate(REPLACE, &format!("{}@{}", id(pod), self.now)),
            ["zk", "lead", "zoo", pod] => self.annotate(LEAD, &format!("{}@{}", id(pod), self.now)),
            ["zk", "recover", "zoo", pod] => {
                self.annotate(RECOVER, &format!("{}@{}", id(pod), self.now + Duration::from_secs(3600)));
            }
            ["exec", pod, "-c", "zookeeper", "--", "zk-server", "trust", "/etc/zookeeper/zoo.cfg"] => {
                self.end_wait(MemberId(id(pod)));
            }
            ["zk", "discard", "zoo", pod, name] => {
                self.member(id(pod)).store.set_aside.retain(|item| item.name != name);
            }
            ["zk", "unfence", "zoo"] | ["annotate", "zke", "zoo", "zkensemble.dev/fence-"] => {
                self.annotate(FENCE, "[]")
            }
            ["annotate", "zke", "zoo", "--overwrite", annotation] => {
                let (key, value) = annotation.split_once('=').expect("KEY=VALUE");
                self.annotate(key, value);
            }
            ["zk", "resume", "zoo"] => self.annotate(PAUSE, "false"),
            ["taint", "node", ref nodes @ .., "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"] => {
                for node in nodes {
                    let pods: Vec<MemberId> =
                        self.members.keys().copied().filter(|id| self.node_name(*id) == *node).collect();
                    assert!(!pods.is_empty(), "no member is on {node}");
                    pods.into_iter().for_each(|id| self.delete(id));
                }
            }
            ["zk", "resize", "zoo", ..] => {
                let flag =
                    |name| words.windows(2).find(|pair| pair[0] == name).map(|pair| pair[1].to_owned());
                let [memory, storage, log_storage] = ["--memory", "--storage", "--log-storage"].map(flag);
                let replicas = flag("--replicas").map(|count| count.parse().expect("a number"));
                let patch =
                    zk_crd::Sizes { memory, storage, log_storage, replicas }.patch(&self.ensemble.spec);
                self.obey(&format!("kubectl patch zke zoo --type merge -p {patch}"));
            }
            ["patch", "zke", "zoo", "--type", "merge", "-p", patch] => {
                let mut resource = serde_json::json!(self.ensemble);
                merge(&mut resource, serde_json::from_str(patch.trim_matches('\'')).expect("JSON"));
                self.ensemble = serde_json::from_value(resource).expect("a resource");
                self.record_memory_limit();
                assert_eq!(zk_controller::local::validate(&self.ensemble, None), [], "{command}");
            }
            _ => panic!("the status names a command that heals nothing: {command}\n{}", self.picture()),
        }
    }
}
