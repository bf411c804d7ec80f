//! Parts of JSON answers, and the arguments of the requests for them.

use std::collections::BTreeMap;
use std::io;

use serde::Serialize as _;
use serde_json::ser::{Formatter, PrettyFormatter};
use serde_json::{Serializer, Value, json};

/// The arguments of a request, by name.
pub(super) type Arguments = BTreeMap<String, String>;

/// Formats an answer with indentation, as upstream does, so that it can be read in a terminal.
pub(super) fn pretty(value: &Value) -> String {
    let mut text = Vec::new();
    match value.serialize(&mut Serializer::with_formatter(&mut text, Jackson::default())) {
        Ok(()) => String::from_utf8(text).expect("JSON is UTF-8"),
        Err(failure) => json!({ "error": failure.to_string() }).to_string(),
    }
}

/// Puts a space before each colon, as Java does. Probes search for `"error" : null`.
#[derive(Default)]
struct Jackson(PrettyFormatter<'static>);

/// Leaves these methods to the inner formatter.
macro_rules! indent {
    ($($method:ident($($first:ident)?)),*) => {$(
        fn $method<W: ?Sized + io::Write>(&mut self, writer: &mut W $(, $first: bool)?) -> io::Result<()> {
            self.0.$method(writer $(, $first)?)
        }
    )*};
}

impl Formatter for Jackson {
    indent!(begin_array(), end_array(), begin_array_value(first), end_array_value());
    indent!(begin_object(), end_object(), begin_object_key(first), end_object_value());

    fn begin_object_value<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        writer.write_all(b" : ")
    }
}

/// The fields of both objects. If both have a field, the one of `from` wins.
pub(super) fn merge(into: Value, from: Value) -> Value {
    match (into, from) {
        (Value::Object(mut into), Value::Object(from)) => {
            into.extend(from);
            Value::Object(into)
        }
        (into, _) => into,
    }
}
