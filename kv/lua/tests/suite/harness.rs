//! A host that records its calls, and replies as text.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::Bytes;
use lua::{Host, Interpreter, STACK_BYTES, Script, Stop};
use proto::resp::{Value, Version};

pub(crate) const MEMORY_BYTES_MAX: usize = 8 << 20;

/// Answers every command with `reply`, except `stop`.
#[derive(Clone, Default)]
pub(crate) struct Recorder {
    pub(crate) reply: Option<Value>,
    /// `None` never stops the script.
    pub(crate) polls_left: Option<u32>,
    pub(crate) events: Rc<RefCell<Vec<String>>>,
}

impl Host for Recorder {
    fn call(&mut self, words: Vec<Bytes>, version: Version) -> Result<Value, Stop> {
        self.events.borrow_mut().push(format!("{version:?} {}", escape(&words.join(&b' '))));
        assert_ne!(words[0], "panic", "the script asked for it");
        if words[0] == "stop" { Err(Stop) } else { Ok(self.reply.clone().unwrap_or(Value::Null)) }
    }

    fn may_call(&mut self, words: Vec<Bytes>) -> Result<bool, String> {
        if words[0] == "nosuch" { Err("Invalid command".into()) } else { Ok(words[0] == "get") }
    }

    fn log(&mut self, level: u8, message: &[u8]) {
        self.events.borrow_mut().push(format!("log {level} {}", escape(message)));
    }

    fn is_stopped(&mut self) -> bool {
        self.polls_left = self.polls_left.map(|polls| polls.saturating_sub(1));
        self.polls_left == Some(0)
    }
}

/// Runs a test with a new interpreter, on a thread with the documented stack.
pub(crate) fn with_interpreter(test: impl FnOnce(&mut Interpreter) + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    let thread =
        thread.spawn(|| test(&mut Interpreter::new(MEMORY_BYTES_MAX))).expect("a thread starts");
    thread.join().expect("the test passes");
}

pub(crate) fn script(source: &str) -> Script {
    Script::new(Bytes::copy_from_slice(source.as_bytes())).expect("the shebang is valid")
}

pub(crate) fn run(
    lua: &mut Interpreter,
    source: &str,
    version: Version,
    host: &Recorder,
) -> Result<Value, Stop> {
    lua.run(&script(source), &[], &[], version, Box::new(host.clone()))
}

/// Runs a script for a RESP2 client and returns its reply as text.
pub(crate) fn eval(lua: &mut Interpreter, source: &str) -> String {
    let reply =
        run(lua, source, Version::V2, &Recorder::default()).expect("the host does not stop");
    show(&reply).replace(script(source).digest(), "SHA")
}

pub(crate) fn show(value: &Value) -> String {
    match value {
        Value::Simple(text) => format!("+{}", escape(text)),
        Value::Error(text) => format!("-{}", escape(text)),
        Value::Integer(integer) => integer.to_string(),
        Value::Bulk(bytes) => format!("`{}`", escape(bytes)),
        Value::Null => "nil".into(),
        Value::Array(elements) => {
            format!("[{}]", elements.iter().map(show).collect::<Vec<_>>().join(", "))
        }
        other => format!("{other:?}"),
    }
}

fn escape(bytes: &[u8]) -> String {
    let escape = |&byte: &u8| {
        if matches!(byte, 32..127) { char::from(byte).into() } else { format!("\\x{byte:02x}") }
    };
    bytes.iter().map(escape).collect()
}
