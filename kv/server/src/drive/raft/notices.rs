//! Notices of the node as log output and as events.

use std::path::Path;

use node::Notice;
use proto::admin::EventKind;
use proto::peer::{Peer, Region};

use crate::events::Events;

/// Records a notice as an event, if an operator would look for it.
pub(super) fn record(notice: &Notice, events: &Events) {
    let (kind, region, message) = match notice {
        Notice::Leader(region, Some(store)) => {
            (EventKind::Election, Some(*region), format!("store {store} leads"))
        }
        Notice::Leader(region, None) => {
            (EventKind::Election, Some(*region), "no leader is known".to_owned())
        }
        Notice::Region { id, before, after } => {
            let (kind, message) = describe_change(before.as_deref(), after.as_deref());
            (kind, Some(*id), message)
        }
        Notice::RoomShort(shortage) => (EventKind::Disk, None, format!("the disk is {shortage}")),
        Notice::RoomAgain => (EventKind::Disk, None, "the disk has room again".to_owned()),
        Notice::Alarm(region, message) => (EventKind::Other, Some(*region), message.clone()),
        Notice::Damaged(region, reason) => (EventKind::Damage, Some(*region), reason.clone()),
        Notice::Repaired(region) => {
            (EventKind::Damage, Some(*region), "repaired from another store".to_owned())
        }
        Notice::Members(_)
        | Notice::Address(..)
        | Notice::SweepFailed(_)
        | Notice::NotHandedOver(..) => return,
    };
    events.record(kind, region, message);
}

fn describe_change(before: Option<&Region>, after: Option<&Region>) -> (EventKind, String) {
    let (before, after) = match (before, after) {
        (_, None) => return (EventKind::Move, "the copy on this store was removed".to_owned()),
        (None, _) => return (EventKind::Move, "a copy was created on this store".to_owned()),
        (Some(before), Some(after)) => (before, after),
    };
    let version = after.epoch.version;
    let has_lost_keys =
        before.start < after.start || !after.end.is_empty() && before.contains(&after.end);
    if has_lost_keys {
        (EventKind::Split, format!("split, now at version {version}"))
    } else if (&before.start, &before.end) != (&after.start, &after.end) {
        (EventKind::Merge, format!("merged with a neighbour, now at version {version}"))
    } else {
        let store =
            |peer: &Peer| format!("{}{}", peer.store, if peer.learner { " (learner)" } else { "" });
        let stores: Vec<String> = after.peers.iter().map(store).collect();
        (EventKind::Move, format!("copies are on stores {}", stores.join(", ")))
    }
}

/// Writes a notice to the log output.
pub(super) fn tell(notice: Notice, folder: &Path) {
    match notice {
        Notice::Leader(region, leader) => {
            log::info!("the leader has changed"; "region" => region.0,
                "store" => leader.map_or(0, |store| store.0));
        }
        Notice::Region { id, before, after } => {
            let (_, message) = describe_change(before.as_deref(), after.as_deref());
            log::info!("{message}"; "region" => id.0);
        }
        // The connections are told.
        Notice::Members(_) | Notice::Address(..) => {}
        Notice::RoomShort(shortage) => {
            log::warn!("the disk lacks room: free space on it, or make it larger";
                "path" => folder.display().to_string(), "is" => shortage.to_string());
        }
        Notice::RoomAgain => log::info!("there is room on the disk again"),
        Notice::Alarm(region, message) => log::warn!("{message}"; "region" => region.0),
        Notice::Damaged(region, reason) => {
            log::error!("data of a region is damaged: it is fetched from another store, if one has it";
                "region" => region.0, "error" => reason);
        }
        Notice::Repaired(region) => {
            log::info!("damaged data of a region was replaced by that of another store";
                "region" => region.0);
        }
        Notice::SweepFailed(error) => {
            log::warn!("expired keys cannot be removed"; "error" => error);
        }
        Notice::NotHandedOver(region, reason) => {
            log::info!("leadership is not handed over"; "region" => region.0, "reason" => reason);
        }
    }
}

/// Records and logs that the disk has become slow, or has recovered.
pub(super) fn tell_disk_speed(is_slow: bool, events: &Events) {
    let message = match is_slow {
        true => "the disk is slower than those of other stores, which lead instead where they can",
        false => "the disk is no longer slower than those of other stores",
    };
    events.record(EventKind::Disk, None, message.to_owned());
    match is_slow {
        true => log::warn!("{message}"),
        false => log::info!("{message}"),
    }
}
