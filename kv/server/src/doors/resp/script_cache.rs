//! `SCRIPT`.

use bytes::BytesMut;
use proto::doors::Question;
use proto::resp::{Command, Writer};

use super::args::{is, kept};
use super::problem::Problem;
use super::script::{find, load};
use super::session::Session;
use super::subcommands::help;

/// `SCRIPT LOAD source | EXISTS digest ... | FLUSH [ASYNC | SYNC] | KILL`, whose subcommand the table has checked.
pub(super) async fn run(
    session: &Session<'_>,
    command: &Command,
    output: &mut BytesMut,
) -> Result<(), Problem> {
    let (hub, mut out) = (&session.context.hub, Writer::new(output, session.version));
    match &command[1].to_ascii_lowercase()[..] {
        b"load" => out.bulk(load(hub, kept(command, 2)).await?.digest()),
        b"exists" => {
            out.array(command.len() - 2);
            for at in 2..command.len() {
                out.integer(find(hub, &command[at]).await.is_some().into());
            }
        }
        b"flush"
            if command.len() == 2
                || (command.len() == 3 && (is(command, 2, "async") || is(command, 2, "sync"))) =>
        {
            hub.ask(Question::FlushScripts).await;
            out.ok();
        }
        b"flush" => return Err(Problem::Text("ERR SCRIPT FLUSH only support SYNC|ASYNC option")),
        b"kill" => {
            hub.runs.kill(false).map_err(Problem::Text)?;
            out.ok();
        }
        _ => help("script", &mut out),
    }
    Ok(())
}
