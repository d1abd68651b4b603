//! `SHUTDOWN` and `CLUSTER`.

use proto::resp::{Command, Writer};

use super::args::{SYNTAX, is};
use super::problem::Problem;
use super::session::Session;
use super::spec::{Answer, Step};

/// `SHUTDOWN [NOSAVE | SAVE] [NOW] [FORCE]`: stops this store as SIGTERM does. No option loses data.
pub(super) fn shutdown(session: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    if command.len() == 2 && is(command, 1, "abort") {
        return Err(Problem::Text("ERR No shutdown in progress."));
    }
    let is_option =
        |at| ["nosave", "save", "now", "force"].iter().any(|word| is(command, at, word));
    if !(1..command.len()).all(is_option) {
        return Err(SYNTAX);
    }
    session.context.shutdown.send(true).map_err(|_| {
        Problem::Text("ERR the program that embeds this store does not let clients stop it")
    })?;
    log::info!("a client asks for a shutdown"; "peer" => session.connection.peer.to_string());
    session.is_over = true;
    Ok(Step::Replied)
}

/// `CLUSTER ...`: clients recognise a server without slots by this error.
pub(super) fn cluster(_: &mut Session<'_>, _: &Command, _: &mut Writer<'_>) -> Answer {
    Err(Problem::Text("ERR This instance has cluster support disabled"))
}
