//! The file of `java.security.auth.login.config` (upstream by way of `javax.security.auth.login.Configuration`): sections with the
//! names and passwords that SASL uses.
//!
//! ```text
//! Server {
//!   org.apache.zookeeper.server.auth.DigestLoginModule required
//!   user_alice="her password";
//! };
//! ```

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::CharIndices;

use crate::file::{GARBLED, is_garbled};

/// One login module of a section, with its options.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Module {
    pub class: String,
    pub options: BTreeMap<String, String>,
}

/// Replaces each `${NAME}` by one of `properties`. As in Java, `${{` and a `${` without an end stay.
///
/// # Errors
/// A property is not set.
pub fn expand(mut value: &str, properties: &BTreeMap<String, String>) -> Result<String, &'static str> {
    let mut out = String::new();
    while let Some((before, rest)) = value.split_once("${")
        && let Some((name, after)) = rest.split_once('}')
    {
        out.push_str(before);
        match properties.get(name) {
            _ if name.starts_with('{') => out.extend(["${", name, "}"]),
            Some(found) => out.push_str(found),
            None => return Err("a value has ${NAME} of a property that is not set: set it with -D"),
        }
        value = after;
    }
    Ok(out + value)
}

/// Reads all sections, by name. `${NAME}` in a value stands for one of `properties`.
///
/// # Errors
/// The line and what is wrong there.
pub fn parse(
    text: &str,
    properties: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, Vec<Module>>, (usize, &'static str)> {
    let mut tokens = Tokens { rest: text, line: 1, properties };
    let mut sections = BTreeMap::new();
    while let Some(name) = tokens.next()? {
        tokens.expect("{", "a section begins with a name and {")?;
        let mut modules = Vec::new();
        loop {
            let class = tokens.some()?;
            if class == "}" {
                break;
            }
            modules.push(Module { class, options: tokens.options()? });
        }
        tokens.expect(";", "a section ends with };")?;
        if sections.insert(name, modules).is_some() {
            return Err((tokens.line, "there is another section of this name"));
        }
    }
    Ok(sections)
}

struct Tokens<'a> {
    rest: &'a str,
    line: usize,
    properties: &'a BTreeMap<String, String>,
}

impl Tokens<'_> {
    /// The flag of a module and its options, up to the semicolon.
    fn options(&mut self) -> Result<BTreeMap<String, String>, (usize, &'static str)> {
        let flag = self.some()?.to_ascii_lowercase();
        if !["required", "requisite", "sufficient", "optional"].contains(&flag.as_str()) {
            return Err((self.line, "after the class comes required, requisite, sufficient or optional"));
        }
        let mut options = BTreeMap::new();
        loop {
            let key = self.some()?;
            if key == ";" {
                return Ok(options);
            }
            self.expect("=", "an option is key=value, and the last one ends with a semicolon")?;
            let value = self.some()?;
            let value = expand(&value, self.properties).map_err(|fault| (self.line, fault))?;
            options.insert(key, value);
        }
    }

    fn some(&mut self) -> Result<String, (usize, &'static str)> {
        self.next()?.ok_or((self.line, "the file ends within a section"))
    }

    fn expect(&mut self, token: &str, otherwise: &'static str) -> Result<(), (usize, &'static str)> {
        if self.some()? == token { Ok(()) } else { Err((self.line, otherwise)) }
    }

    /// A garbled user or password would lock its client out without a sign. Comments yield no token, so they may be garbled.
    fn next(&mut self) -> Result<Option<String>, (usize, &'static str)> {
        let token = self.read_token()?;
        if token.as_deref().is_some_and(is_garbled) {
            return Err((self.line, GARBLED));
        }
        Ok(token)
    }

    fn read_token(&mut self) -> Result<Option<String>, (usize, &'static str)> {
        self.skip_blanks()?;
        let Some(first) = self.rest.chars().next() else { return Ok(None) };
        if let Some(quoted) = self.rest.strip_prefix('"') {
            return self.quoted(quoted).map(Some);
        }
        if matches!(first, '\'' | '\u{2018}'..='\u{201e}') {
            return Err((self.line, "a value needs straight double quotes"));
        }
        let markers = ['{', '}', ';', '=', '"'];
        let end = match markers.contains(&first) {
            true => first.len_utf8(),
            false => {
                self.rest.find(|c: char| c.is_whitespace() || markers.contains(&c)).unwrap_or(self.rest.len())
            }
        };
        Ok(Some(self.take(end).to_owned()))
    }

    /// Text up to the next quote. Escapes are those of Java's `StreamTokenizer`.
    fn quoted(&mut self, text: &str) -> Result<String, (usize, &'static str)> {
        let mut value = String::new();
        let mut chars = text.char_indices().peekable();
        while let Some((at, c)) = chars.next() {
            match c {
                '"' => {
                    self.take(at + 2);
                    return Ok(value);
                }
                '\n' => break,
                '\\' => value.extend(escaped(&mut chars)),
                _ => value.push(c),
            }
        }
        Err((self.line, "a quote is not closed"))
    }

    fn skip_blanks(&mut self) -> Result<(), (usize, &'static str)> {
        loop {
            let blanks = self.rest.len() - self.rest.trim_start().len();
            self.take(blanks);
            let end = if self.rest.starts_with("//") {
                self.rest.find('\n').unwrap_or(self.rest.len())
            } else if self.rest.starts_with("/*") {
                self.rest.find("*/").ok_or((self.line, "a comment is not closed"))? + 2
            } else {
                return Ok(());
            };
            self.take(end);
        }
    }

    fn take(&mut self, len: usize) -> &str {
        let (taken, rest) = self.rest.split_at(len);
        self.rest = rest;
        self.line += taken.matches('\n').count();
        taken
    }
}

/// The character that the text after a backslash stands for.
fn escaped(chars: &mut Peekable<CharIndices<'_>>) -> Option<char> {
    let (_, first) = chars.next()?;
    let Some(mut code) = first.to_digit(8) else {
        let named = [
            ('a', '\x07'),
            ('b', '\x08'),
            ('f', '\x0c'),
            ('n', '\n'),
            ('r', '\r'),
            ('t', '\t'),
            ('v', '\x0b'),
        ];
        return Some(named.iter().find(|(letter, _)| *letter == first).map_or(first, |(_, named)| *named));
    };
    // An octal number ends before it exceeds 255.
    for _ in 0..if code <= 3 { 2 } else { 1 } {
        let Some((_, digit)) = chars.next_if(|(_, c)| c.is_digit(8)) else { break };
        code = code * 8 + digit.to_digit(8)?;
    }
    char::from_u32(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the message said that the file ends within a section.
    #[test]
    fn a_final_ctrl_z_is_named() {
        assert_eq!(parse("Server { M required; };\n\x1a", &BTreeMap::new()).err(), Some((2, GARBLED)));
    }

    #[test]
    fn sections_modules_options_and_comments_are_read() {
        let text = "// clients\nServer {\n  a.b.DigestLoginModule required\n  user_bob=\"se;c\\\"ret\" /* old:\n user_x */ debug=true;\n};\n\
                    Client { M optional; N sufficient x=y; };";
        let sections = parse(text, &BTreeMap::new()).expect("valid");
        let server = &sections["Server"];
        assert_eq!((server.len(), server[0].class.as_str()), (1, "a.b.DigestLoginModule"));
        let options: Vec<_> = server[0].options.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        assert_eq!(options, [("debug", "true"), ("user_bob", "se;c\"ret")]);
        assert_eq!(sections["Client"].len(), 2);
    }

    /// Fault: `\t` was read as `t`, so Java clients with the same file could not log in.
    #[test]
    fn escapes_and_properties_are_read_as_java_reads_them() {
        let properties = [("home".to_owned(), "/h".to_owned())].into();
        for (written, read) in [
            (r"a\tb\\\q", "a\tb\\q"),
            (r"\1011\477", "A1'7"),
            ("${home}/k${home}", "/h/k/h"),
            ("$a${{b}}${c", "$a${{b}}${c"),
        ] {
            let sections =
                parse(&format!("S {{ M required p=\"{written}\"; }};"), &properties).expect("valid");
            assert_eq!(sections["S"][0].options["p"], read);
        }
    }

    #[test]
    fn a_fault_is_told_with_its_line() {
        for (text, line) in [
            ("Server\n{\n M required user=\"x\n;};", 3),
            ("Server {\n M sometimes;\n};", 2),
            ("Server { M required; }\n", 2),
            ("Server { M required; };\nServer { };", 2),
            ("/*\n", 1),
            ("S {\n M required p=\"${unset}\"; };", 2),
            ("S {\n M required p=“x”; };", 2),
        ] {
            assert_eq!(parse(text, &BTreeMap::new()).expect_err("fault").0, line, "{text}");
        }
    }
}
