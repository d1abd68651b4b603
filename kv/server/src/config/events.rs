//! The value of `notify-keyspace-events`: [`EventClasses`].

use std::fmt;
use std::str::FromStr;

/// The letters of Redis, each at the place of its bit, in the order in which Redis prints them.
const LETTERS: &str = "g$lshzxetdnKE";

/// The classes that `A` stands for.
const ALL: &str = "g$lshzxetd";

/// The keyspace events that are published, written with the letters of Redis. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventClasses(pub(crate) u16);

impl EventClasses {
    /// Whether it has the class or the kind of channel with a letter.
    pub(crate) fn has(self, letter: char) -> bool {
        LETTERS.find(letter).is_some_and(|bit| self.0 >> bit & 1 == 1)
    }

    /// Whether any event is published.
    pub(crate) fn is_on(self) -> bool {
        self.0 != 0 && (self.has('K') || self.has('E'))
    }

    /// Whether the event with a name is published.
    pub(crate) fn includes(self, event: &[u8]) -> bool {
        let class = match event {
            b"new" => 'n',
            b"expired" => 'x',
            b"evicted" => 'e',
            b"del" | b"expire" | b"persist" | b"copy_to" | b"restore" => 'g',
            b"move_from" | b"move_to" | b"rename_from" | b"rename_to" => 'g',
            b"append" | b"incrby" | b"incrbyfloat" | b"pfadd" | b"set" | b"setbit"
            | b"setrange" => '$',
            b"sortstore" | [b'l' | b'r', ..] => 'l',
            [b'h', ..] => 'h',
            [b's', ..] => 's',
            [b'x', ..] => 't',
            _ => 'z',
        };
        self.is_on() && self.has(class)
    }
}

impl FromStr for EventClasses {
    type Err = String;

    fn from_str(text: &str) -> Result<EventClasses, String> {
        let bit = |letter| match LETTERS.find(letter) {
            Some(bit) => Ok(1 << bit),
            None if letter == 'm' => Err("key-miss events (m) are not supported".to_owned()),
            None => Err("Invalid event class character. Use 'Ag$lshzxeKEtdn'.".to_owned()),
        };
        let mut letters =
            text.chars().filter(|it| *it != 'A').chain(ALL.chars().filter(|_| text.contains('A')));
        letters.try_fold(0, |bits, letter| Ok(bits | bit(letter)?)).map(EventClasses)
    }
}

impl fmt::Display for EventClasses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            &LETTERS.chars().filter(|it| self.has(*it)).collect::<String>().replace(ALL, "A"),
        )
    }
}
