//! Commands on collections, which the node executes as [`Call`]s.

use proto::resp::{Command, Writer};
use types::Call;

use super::args::is;
use super::problem::{Problem, unknown};
use super::render::Render;
use super::session::Session;
use super::spec::{Answer, Step};
use super::subcommands::help;
use super::{integers, keys, objects};

/// Returns the step of any command of the crate `types`.
pub(super) fn call(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let Some(call) = Call::of_command(session.database, session.version, rand::random(), command)
    else {
        return Err(unknown(command));
    };
    let spec = call.spec();
    if matches!(spec.name, "memory" | "xgroup" | "xinfo") && is(command, 1, "help") {
        help(spec.name, out);
        return Ok(Step::Replied);
    }
    if session.context.config.is_leaderless()
        && let Some(run) = objects::by_name(spec.name)
    {
        return run(session, command, out);
    }
    if let Err(problem) = check_releases(session) {
        return match spec.name {
            "incrbyfloat" => integers::incrbyfloat(command),
            name => keys::of_strings(name, command).unwrap_or(Err(problem)),
        };
    }
    Ok(match call.keys().len() > 1 || call.needs_draft() || call.may_block() {
        true => Step::Call(call.into()),
        false => Step::Node(call.into(), Render::Called),
    })
}

/// Checks that all stores can execute commands on collections, and drafts.
pub(super) fn check_releases(session: &Session<'_>) -> Result<(), Problem> {
    session.context.hub.relay.outdated_store().map_or(Ok(()), |store| {
        Err(Problem::of(format_args!(
            "store {store} last ran an older release, which lacks this command: upgrade or remove it"
        )))
    })
}
