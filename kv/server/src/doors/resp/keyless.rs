//! The steps that need no keys: those that answer from the command table, or ask all stores.

use bytes::BytesMut;
use proto::resp::{Command, Writer};

use super::args::is;
use super::session::Session;
use super::spec::Step;
use super::{command_info, permissions, publish, script_cache};

/// Takes a step, and appends its answer. Returns whether that is no error.
pub(super) async fn run(
    session: &Session<'_>,
    step: Step,
    command: &Command,
    output: &mut BytesMut,
) -> bool {
    let version = session.version;
    let written = match step {
        Step::Describe if is(command, 0, "acl") => {
            permissions::dry_run(&session.context.users, command, &mut Writer::new(output, version))
        }
        Step::Describe => command_info::describe(command, &mut Writer::new(output, version)),
        Step::Ask if is(command, 0, "script") => script_cache::run(session, command, output).await,
        Step::Ask => publish::run(session, command, output).await,
        _ => Ok(()),
    };
    written.map_err(|problem| problem.write(&mut Writer::new(output, version))).is_ok()
}
