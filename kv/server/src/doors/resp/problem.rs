//! Errors of commands, with the texts of redis: [`Problem`].

use proto::resp::{Command, Writer};

use crate::acl::Denial;

/// Error for a command that would add data beyond `maxmemory`.
pub(super) const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";

/// Error of a command.
#[derive(Debug)]
pub(crate) enum Problem {
    /// A constant text.
    Text(&'static str),
    /// A text with variable parts.
    Owned(String),
    /// A text with bytes of the client, which may not be UTF-8.
    Bytes(Vec<u8>),
}

impl Problem {
    /// Creates an `ERR` with the text of an error.
    pub(crate) fn of(error: impl std::fmt::Display) -> Problem {
        Problem::Owned(format!("ERR {error}"))
    }

    /// Appends it as an error reply.
    pub(crate) fn write(&self, out: &mut Writer<'_>) {
        match self {
            Problem::Text(text) => out.error(text),
            Problem::Owned(text) => out.error(text),
            Problem::Bytes(text) => out.error_bytes(text),
        }
    }
}

impl From<Denial> for Problem {
    fn from(denial: Denial) -> Problem {
        Problem::Owned(match denial {
            Denial::Unauthenticated => "NOAUTH Authentication required.".to_owned(),
            Denial::WrongPassword => format!("WRONGPASS {denial}"),
            Denial::Protected => format!("DENIED {denial}"),
            Denial::Command(_) | Denial::Key(_) | Denial::Range(_) | Denial::Channel(_) => {
                format!("NOPERM {denial}")
            }
            Denial::Connections => format!("ERR {denial}"),
            Denial::Rate { .. } => format!("BUSY {denial}"),
        })
    }
}

/// Returns the error for a queued command whose permission was revoked before `EXEC`.
pub(super) fn revoked(denial: &Denial) -> Problem {
    let action = match denial {
        Denial::Key(_) => "touch the specified keys",
        Denial::Channel(_) => "access one of the channels used as arguments",
        _ => "execute the command or subcommand",
    };
    Problem::Owned(format!(
        "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC \
         call. This command is no longer allowed for the following reason: no permission to {action}"
    ))
}

/// Returns the error for too many arguments of a known subcommand.
pub(super) fn subcommand_syntax(command: &Command) -> Problem {
    let name = command.name().to_ascii_uppercase();
    let text = b"ERR unknown subcommand or wrong number of arguments for '";
    Problem::Bytes([text, &command[1], b"'. Try ", &name, b" HELP."].concat())
}

/// Returns the error for a wrong number of arguments.
pub(crate) fn wrong_arity(name: &str) -> Problem {
    Problem::Owned(format!("ERR wrong number of arguments for '{name}' command"))
}

/// Returns the error for an unknown command, which echoes the beginning of its arguments.
pub(super) fn unknown(command: &Command) -> Problem {
    let mut args = Vec::new();
    for arg in command.iter().skip(1) {
        if args.len() >= ECHOED_BYTES_MAX {
            break;
        }
        let room = ECHOED_BYTES_MAX - args.len();
        args.extend([&b"'"[..], echoed(arg, room), b"' "].concat());
    }
    let name = echoed(command.name(), ECHOED_BYTES_MAX);
    let parts = [b"ERR unknown command '", name, b"', with args beginning with: ", &args];
    Problem::Bytes(parts.concat())
}

/// Returns the error for an unknown subcommand.
pub(crate) fn no_subcommand(command: &Command) -> Problem {
    let name = command.name().to_ascii_uppercase();
    let sub = echoed(&command[1], ECHOED_BYTES_MAX);
    Problem::Bytes([b"ERR unknown subcommand '", sub, b"'. Try ", &name, b" HELP."].concat())
}

/// Maximum number of bytes of a client's input that an error echoes.
const ECHOED_BYTES_MAX: usize = 128;

/// Returns the part of an argument that an error echoes: as in redis, up to a NUL byte.
pub(super) fn echoed(arg: &[u8], room: usize) -> &[u8] {
    let end = arg.iter().take(room).position(|&byte| byte == 0);
    &arg[..end.unwrap_or(arg.len().min(room))]
}
