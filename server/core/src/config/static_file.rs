//! What `reconfig` makes of `zoo.cfg` (upstream `QuorumPeerConfig.editStaticConfig`): a pointer to the dynamic file
//! replaces the lines of the members. The keys of the client ports go or come back, as [`ClientPorts`] decides. Everything
//! else stays, comments too.

use std::collections::BTreeSet;

use super::{ClientPorts, ServerLine, properties};

/// The text of `zoo.cfg` with `dynamicConfigFile=pointer` in place of the members it names. The keys of a client port go too
/// if the member's line in the dynamic file decides that port, because the two would have to stay equal.
pub fn with_pointer(text: &str, pointer: &str, decided_by_line: ClientPorts) -> String {
    let moved = |key: &str| match key {
        "clientPort" | "clientPortAddress" => decided_by_line.plain,
        "secureClientPort" | "secureClientPortAddress" => decided_by_line.secure,
        _ => {
            let families = ["server.", "group", "weight", "dynamicConfigFile", "peerType"];
            families.iter().any(|family| key.starts_with(family))
        }
    };
    let found = properties::parse("zoo.cfg", text);
    let dropped: BTreeSet<usize> =
        found.iter().filter(|property| moved(&property.key)).map(|property| property.origin.line).collect();
    let mut kept = String::new();
    let mut lines = text.lines().enumerate();
    while let Some((index, first)) = lines.next() {
        let is_comment = first.trim_start().starts_with(['#', '!']);
        let mut whole = vec![first];
        while !is_comment && whole.last().is_some_and(|line| properties::is_continued(line)) {
            let Some((_, next)) = lines.next() else { break };
            whole.push(next);
        }
        if !dropped.contains(&(index + 1)) {
            whole.iter().for_each(|line| kept.extend([line, "\n"]));
        }
    }
    kept + &property_line("dynamicConfigFile", pointer)
}

/// The keys for each client port of `line` that the `text` of `zoo.cfg` lacks, as lines to append.
pub fn lacking_port_keys(text: &str, line: &ServerLine) -> String {
    let found = properties::parse("zoo.cfg", text);
    let mut lines = String::new();
    for (key, address) in [("clientPort", &line.client), ("secureClientPort", &line.secure_client)] {
        let Some(address) = address else { continue };
        if found.iter().all(|property| property.key != key) {
            lines += &property_line(key, &address.port.to_string());
            lines += &property_line(&format!("{key}Address"), &address.host);
        }
    }
    lines
}

fn property_line(key: &str, value: &str) -> String {
    format!("{key}={}\n", value.replace('\\', "\\\\"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# ours\ntickTime=2000\nclientPort=2181\nclientPortListenBacklog=9\nserver.1=a:1:2\n\
                        server.2 = b:1:2:\\\n   observer\n\n# kept\ngroup.1=1\\\n#2\nweight.1=1\npeerType=observer\ndataDir=/d";

    #[test]
    fn members_make_headroom_for_the_pointer_and_everything_else_stays() {
        let kept = "# ours\ntickTime=2000\nclientPort=2181\nclientPortListenBacklog=9\n\n# kept\ndataDir=/d\n\
                    dynamicConfigFile=/c/zoo.cfg.dynamic.5\n";
        let edited = with_pointer(TEXT, "/c/zoo.cfg.dynamic.5", ClientPorts::default());
        assert_eq!(edited, kept);
        let line = ServerLine::parse("a:1:2;2181", false).expect("a line");
        let next = with_pointer(&edited, "/c/zoo.cfg.dynamic.6", ClientPorts::in_line(&line));
        assert_eq!(next, kept.replace("clientPort=2181\n", "").replace("dynamic.5", "dynamic.6"));
    }

    #[test]
    fn only_the_ports_without_a_key_get_one() {
        let line = ServerLine::parse("a:1:2;2181;[::1]:2281", false).expect("a line");
        assert_eq!(lacking_port_keys(TEXT, &line), "secureClientPort=2281\nsecureClientPortAddress=::1\n");
    }

    #[test]
    fn a_secure_port_in_the_line_replaces_only_its_own_keys() {
        let line = ServerLine::parse("a:1:2;;2281", false).expect("a line");
        let text = "clientPort=2181\nsecureClientPort=2281\nsecureClientPortAddress=a\n";
        assert_eq!(
            with_pointer(text, "d", ClientPorts::in_line(&line)),
            "clientPort=2181\ndynamicConfigFile=d\n"
        );
    }
}
