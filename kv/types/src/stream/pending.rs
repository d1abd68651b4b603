//! `XACK` and `XPENDING`.

use bytes::Bytes;

use super::id::Id;
use super::records::Group;
use crate::args::{Args, integer, text};
use crate::reply::{Reply, Result, SYNTAX};
use crate::workspace::Workspace;

/// Number of deliveries that a search by idle time reads at once.
const PAGE: usize = 256;

/// Opens the group that the first two arguments name.
pub(super) fn group_of(space: &Workspace<'_>, words: &[Bytes]) -> Result<Group> {
    let missing = || {
        format!("NOGROUP No such key '{}' or consumer group '{}'", text(&words[1]), text(&words[2]))
            .into()
    };
    Group::open(space, &words[1], &words[2])?.ok_or_else(missing)
}

pub(crate) fn xack(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let Some(mut group) = Group::open(space, &words[1], &words[2])? else {
        return Ok(Reply::Integer(0));
    };
    let before = group.pending;
    for word in &words[3..] {
        if let Some(delivery) = group.delivery(space, Id::strict(word)?)? {
            group.forget(space, &delivery)?;
        }
    }
    if group.pending < before {
        group.save(space)?;
    }
    Ok((before - group.pending).into())
}

fn summary(space: &Workspace<'_>, group: &Group) -> Result {
    let consumers = group.consumers(space)?.into_iter().filter(|it| it.pending > 0);
    let consumers =
        Reply::array(consumers.map(|it| Reply::array([it.name, it.pending.to_string().into()])));
    Ok(Reply::Array(vec![
        group.pending.into(),
        group.pending_edge(space, false)?.into(),
        group.pending_edge(space, true)?.into(),
        if group.pending == 0 { Reply::NullArray } else { consumers },
    ]))
}

pub(crate) fn xpending(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    match words.len() {
        3 => return summary(space, &group_of(space, words)?),
        6..=9 => {}
        _ => return Err(SYNTAX),
    }
    let mut args = Args(&words[3..]);
    let idle_min = args.option("idle").map_or(Ok(0), |it| integer(it))?.max(0).cast_unsigned();
    let (first, last, count) = (args.word()?, args.word()?, integer(args.word()?)?.max(0) as usize);
    let (mut next, last) = (Some(Id::start(first)?), Id::end(last)?);
    let (group, consumer) = (group_of(space, words)?, args.word().ok());
    let mut found = Vec::new();
    while let Some(first) = next.filter(|_| found.len() < count) {
        let wanted = count - found.len();
        let page = group.deliveries(
            space,
            consumer,
            (first, last),
            if idle_min == 0 { wanted } else { PAGE },
        )?;
        next = page.last().and_then(|it| it.id.next());
        let idle = page
            .into_iter()
            .map(|it| (space.now().since_ms(it.time), it))
            .filter(|it| it.0 >= idle_min);
        let shown = idle.map(|(idle, it)| {
            Reply::Array(vec![it.id.into(), it.consumer.into(), idle.into(), it.count.into()])
        });
        found.extend(shown.take(wanted));
    }
    Ok(Reply::Array(found))
}
