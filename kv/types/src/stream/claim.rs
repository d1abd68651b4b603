//! `XCLAIM` and `XAUTOCLAIM`.

use bytes::Bytes;
use proto::outcome::Time;
use proto::resp::parse_integer;

use super::id::Id;
use super::pending::group_of;
use super::records::{Delivery, Group};
use super::{ENTRIES, shown};
use crate::args::{Args, text};
use crate::reply::{Reply, Result, SYNTAX, refused};
use crate::workspace::Workspace;

/// Number of deliveries that `XAUTOCLAIM` examines for each that it may claim.
const LOOKS: usize = 10;

/// A command that takes deliveries over.
#[derive(Debug)]
struct Claim<'a> {
    consumer: &'a Bytes,
    idle_min: u64,
    time: Time,
    count: Option<u64>,
    only_ids: bool,
    claimed: Vec<Reply>,
    /// Deliveries that were dropped, since their entries are gone.
    dropped: Vec<Id>,
}

fn number(word: &[u8], what: &str, command: &str) -> Result<i64> {
    parse_integer(word).ok_or_else(|| format!("ERR Invalid {what} argument for {command}").into())
}

impl<'a> Claim<'a> {
    fn new(space: &Workspace<'_>, words: &'a [Bytes], command: &str) -> Result<Claim<'a>> {
        let idle_min = number(&words[4], "min-idle-time", command)?.max(0).cast_unsigned();
        let (consumer, time) = (&words[3], space.now());
        Ok(Claim {
            consumer,
            idle_min,
            time,
            count: None,
            only_ids: false,
            claimed: Vec::new(),
            dropped: Vec::new(),
        })
    }

    fn take(
        &mut self,
        space: &mut Workspace<'_>,
        group: &mut Group,
        delivery: &Delivery,
    ) -> Result<()> {
        let id = delivery.id;
        let Some(fields) = space.get(&group.stream, &id.subkey(ENTRIES))? else {
            self.dropped.push(id);
            return group.forget(space, delivery);
        };
        if space.now().since_ms(delivery.time) < self.idle_min {
            return Ok(());
        }
        let count = self.count.unwrap_or(delivery.count.saturating_add((!self.only_ids).into()));
        group.deliver(
            space,
            &Delivery { id, consumer: self.consumer.clone(), time: self.time, count },
        )?;
        self.claimed.push(if self.only_ids { id.into() } else { shown(id, Some(fields)) });
        group.touch(space, self.consumer)
    }
}

pub(crate) fn xclaim(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let mut group = group_of(space, words)?;
    let mut claim = Claim::new(space, words, "XCLAIM")?;
    let ids: Vec<Id> = words[5..].iter().map_while(|it| Id::strict(it).ok()).collect();
    let (mut args, mut forces, now) = (Args(&words[5 + ids.len()..]), false, space.now());
    let past = |ms: i64| u64::try_from(ms).map_or(now, |ms| now.min(Time(ms)));
    while !args.is_empty() {
        if args.eat("force") {
            forces = true;
        } else if args.eat("justid") {
            claim.only_ids = true;
        } else if let Some(word) = args.option("idle") {
            claim.time =
                past(now.0.cast_signed().saturating_sub(number(word, "IDLE option", "XCLAIM")?));
        } else if let Some(word) = args.option("time") {
            claim.time = past(number(word, "TIME option", "XCLAIM")?);
        } else if let Some(word) = args.option("retrycount") {
            claim.count = u64::try_from(number(word, "RETRYCOUNT option", "XCLAIM")?).ok();
        } else if let Some(word) = args.option("lastid") {
            group.last_id = group.last_id.max(Id::strict(word)?);
        } else {
            return Err(format!("ERR Unrecognized XCLAIM option '{}'", text(args.word()?)).into());
        }
    }
    for id in ids {
        let is_forced = forces && space.get(&group.stream, &id.subkey(ENTRIES))?.is_some();
        let forced =
            is_forced.then(|| Delivery { id, consumer: words[3].clone(), time: Time(0), count: 1 });
        if let Some(delivery) = group.delivery(space, id)?.or(forced) {
            claim.take(space, &mut group, &delivery)?;
        }
    }
    group.save(space).map(|()| Reply::Array(claim.claimed))
}

pub(crate) fn xautoclaim(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let mut claim = Claim::new(space, words, "XAUTOCLAIM")?;
    let (first, mut args, mut count) = (Id::start(&words[5])?, Args(&words[6..]), 100);
    while !args.is_empty() {
        if args.eat("justid") {
            claim.only_ids = true;
            continue;
        }
        let number = parse_integer(args.option("count").ok_or(SYNTAX)?)
            .filter(|it| (1..=i64::MAX / 16).contains(it));
        count = number.ok_or(refused("ERR COUNT must be > 0"))? as usize;
    }
    let mut group = group_of(space, words)?;
    let mut next = Id::MIN;
    for (looked, delivery) in
        group.deliveries(space, None, (first, Id::MAX), count * LOOKS + 1)?.iter().enumerate()
    {
        if looked == count * LOOKS || claim.claimed.len() + claim.dropped.len() == count {
            next = delivery.id;
            break;
        }
        claim.take(space, &mut group, delivery)?;
    }
    if !(claim.claimed.is_empty() && claim.dropped.is_empty()) {
        group.save(space)?;
    }
    Ok(Reply::Array(vec![next.into(), Reply::Array(claim.claimed), Reply::array(claim.dropped)]))
}
