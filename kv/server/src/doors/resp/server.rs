//! `SHUTDOWN`, and the commands that ask about the clusters and replicas of Redis.

use proto::resp::{Command, Writer};

use super::args::{SYNTAX, integer, is};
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

/// `ROLE`: a master without replicas, as `INFO` says.
pub(super) fn role(_: &mut Session<'_>, _: &Command, out: &mut Writer<'_>) -> Answer {
    out.array(3);
    out.bulk(b"master");
    out.integer(0);
    out.array(0);
    Ok(Step::Replied)
}

/// `WAIT replicas timeout`: answers 0 for zero replicas, and refuses a greater number.
pub(super) fn wait(_: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let replicas = integer(command, 1)?;
    match integer(command, 2) {
        Err(_) => Err(Problem::Text("ERR timeout is not an integer or out of range")),
        Ok(..0) => Err(Problem::Text("ERR timeout is negative")),
        Ok(_) if replicas > 0 => Err(Problem::Text(
            "ERR WAIT counts no replicas here: a cluster replicates each write before it answers",
        )),
        Ok(_) => {
            out.integer(0);
            Ok(Step::Replied)
        }
    }
}
