//! Random messages that match the schema: [`Schema`].

use std::collections::BTreeMap;

use prost::encoding::{WireType, encode_key, encode_varint};
use rand::RngExt;
use rand::rngs::SmallRng;

/// Nested messages below this depth are empty.
const DEPTH_MAX: usize = 5;

/// Messages and methods of the files in `proto/tikv`.
#[derive(Default)]
pub(super) struct Schema {
    /// Fields of each message: number, type, and whether it is repeated.
    messages: BTreeMap<String, Vec<(u32, String, bool)>>,
    /// Names of the methods, each with that of its request.
    pub(super) methods: Vec<(String, String)>,
}

/// Returns a name without its package.
fn bare(name: &str) -> String {
    name.rsplit('.').next().unwrap().to_owned()
}

impl Schema {
    pub(super) fn add(&mut self, file: &str) {
        let (mut package, mut scopes) = (String::new(), Vec::new());
        for line in file.lines().map(|line| line.trim().trim_end_matches(';')) {
            let words: Vec<&str> =
                line.split([' ', '(', ')']).filter(|it| !it.is_empty()).collect();
            match words[..] {
                ["package", name] => package = name.to_owned(),
                ["message", name, "{"] => {
                    self.messages.insert(name.to_owned(), Vec::new());
                    scopes.push(name.to_owned());
                }
                ["message", name, "{}"] => drop(self.messages.insert(name.to_owned(), Vec::new())),
                // Its fields are those of the message around it.
                ["oneof", _, "{"] => scopes.push(scopes.last().unwrap().clone()),
                ["enum" | "service", name, "{"] => scopes.push(name.to_owned()),
                ["}"] => drop(scopes.pop()),
                ["rpc", name, .., request, "returns", _]
                | ["rpc", name, .., request, "returns", _, _] => {
                    let service = scopes.last().unwrap();
                    self.methods.push((format!("{package}.{service}/{name}"), bare(request)));
                }
                [.., kind, _, "=", number] if !line.starts_with("//") => {
                    let is_repeated = words[0] == "repeated";
                    if let Some(fields) = self.messages.get_mut(scopes.last().unwrap()) {
                        fields.push((number.parse().unwrap(), bare(kind), is_repeated));
                    }
                }
                _ => {}
            }
        }
    }

    /// Returns a message with random fields.
    pub(super) fn message(&self, name: &str, random: &mut SmallRng) -> Vec<u8> {
        self.nested(name, random, 0)
    }

    fn nested(&self, name: &str, random: &mut SmallRng, depth: usize) -> Vec<u8> {
        let mut out = Vec::new();
        for (number, kind, is_repeated) in &self.messages[name] {
            let count = random.random_range(0..if *is_repeated { 4 } else { 2 });
            for _ in 0..count {
                let bytes = match &kind[..] {
                    "bytes" | "string" => text(random),
                    kind if !self.messages.contains_key(kind) => {
                        encode_key(*number, WireType::Varint, &mut out);
                        encode_varint(self::number(random), &mut out);
                        continue;
                    }
                    _ if depth == DEPTH_MAX => Vec::new(),
                    kind => self.nested(kind, random, depth + 1),
                };
                encode_key(*number, WireType::LengthDelimited, &mut out);
                encode_varint(bytes.len() as u64, &mut out);
                out.extend(bytes);
            }
        }
        out
    }
}

/// Returns a random number, often a limit of a type.
fn number(random: &mut SmallRng) -> u64 {
    let limits = [0, 1, 2, 3, 1 << 18, (1 << 31) - 1, 1 << 31, (1 << 32) - 1, 1 << 63, u64::MAX];
    match random.random_range(0..3) {
        0 => random.random(),
        1 => random.random_range(0..100),
        _ => limits[random.random_range(0..limits.len())],
    }
}

/// Returns a short key or value, sometimes with the prefix of a keyspace. There are few, so that requests share keys.
fn text(random: &mut SmallRng) -> Vec<u8> {
    let prefix = [&b""[..], b"r\0\0\0", b"x\0\0\0"][random.random_range(0..3)];
    let letters = (0..random.random_range(0..4)).map(|_| b"\0ab\xff"[random.random_range(0..4)]);
    prefix.iter().copied().chain(letters).collect()
}
