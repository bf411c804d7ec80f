//! The user of this process.

use std::sync::LazyLock;

/// The user of this process, as Java finds it: by the list of users of the system, because containers have no
/// variable `USER`.
pub(crate) fn user_name() -> String {
    static NAME: LazyLock<String> = LazyLock::new(|| {
        let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
        let id = rustix::process::getuid().as_raw();
        named(&users, id).or_else(|| std::env::var("USER").ok()).unwrap_or_else(|| "?".to_owned())
    });
    NAME.clone()
}

/// The name of user `id` in a list of `name:password:id:...`.
fn named(users: &str, id: u32) -> Option<String> {
    users.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)?.parse() == Ok(id)).then(|| name.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::named;

    #[test]
    fn a_user_is_found_by_id() {
        let users = "root:x:0:0:root:/root:/bin/sh\n+nis\nzoo:x:1000:1000::/data:/bin/sh\n";
        assert_eq!(named(users, 1000).as_deref(), Some("zoo"));
        assert_eq!(named(users, 7), None);
    }
}
