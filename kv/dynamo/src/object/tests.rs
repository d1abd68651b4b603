//! Laws of merging, on objects with all histories that three replicas can have.

use proptest::prelude::*;
use proto::peer::StoreId;

use super::*;
use crate::update::{Event, Update};
use crate::version::Actor;

/// Step of a random run.
#[derive(Clone, Debug)]
enum Step {
    /// A client changes it, after it has seen everything there, or nothing.
    Change(usize, Update, bool),
    /// It gets the state of another one.
    Receive(usize, usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let name = || prop_oneof![Just(Bytes::from("a")), Just(Bytes::from("b"))];
    let update = prop_oneof![
        name().prop_map(Update::Put),
        Just(Update::Delete),
        (-3..4i64).prop_map(|by| Update::Increment { field: None, by }),
        name().prop_map(|it| Update::AddMembers(vec![it])),
        name().prop_map(|it| Update::RemoveMembers(vec![it])),
        (name(), name()).prop_map(|pair| Update::SetFields(vec![pair])),
        (name(), -3..4i64).prop_map(|(it, by)| Update::Increment { field: Some(it), by }),
        name().prop_map(|it| Update::RemoveFields(vec![it])),
    ];
    let change = (0..3usize, update, any::<bool>());
    let step = prop_oneof![
        3 => change.prop_map(|(at, update, has_seen)| Step::Change(at, update, has_seen)),
        1 => (0..3usize, 0..3usize).prop_map(|(to, from)| Step::Receive(to, from)),
    ];
    proptest::collection::vec(step, 0..30)
}

/// Replicas after some steps.
fn replicas(steps: &[Step], last_write_wins: bool) -> [Object; 3] {
    let mut replicas = [const { None }; 3].map(|_: Option<()>| Object::default());
    for (time, step) in (1..).zip(steps) {
        match step {
            Step::Change(at, update, has_seen) => {
                let object = &mut replicas[*at];
                let actor = Actor { store: StoreId(*at as u64), epoch: 1 };
                let seen = if *has_seen { object.seen.clone() } else { VersionVector::default() };
                // Clocks differ.
                let event = Event { actor, time: time / 3, seen: &seen };
                // An update of the wrong type is rejected.
                let _ = match last_write_wins {
                    true => update.apply_last(object, &event),
                    false => update.apply(object, &event),
                };
            }
            Step::Receive(to, from) => {
                let other = replicas[*from].clone();
                join(&mut replicas[*to], &other, last_write_wins);
            }
        }
    }
    replicas
}

fn join(object: &mut Object, other: &Object, last_write_wins: bool) {
    match last_write_wins {
        true => object.join_last(other),
        false => object.join(other),
    }
}

proptest! {
    #[test]
    fn merging_has_one_result(steps in steps(), last_write_wins: bool) {
        let [a, b, c] = replicas(&steps, last_write_wins);
        let joined = |all: &[&Object]| {
            let mut object = all[0].clone();
            all[1..].iter().for_each(|other| join(&mut object, other, last_write_wins));
            object
        };
        let all = joined(&[&a, &b, &c]);
        prop_assert_eq!(&all, &joined(&[&c, &b, &a]));
        prop_assert_eq!(&all, &joined(&[&b, &joined(&[&c, &a])]));
        prop_assert_eq!(&all, &joined(&[&all, &a, &b, &all]));
        prop_assert_eq!(all.encode(), joined(&[&b, &a, &c]).encode());
    }

    #[test]
    fn encodings_are_decoded(steps in steps()) {
        for object in replicas(&steps, false) {
            prop_assert_eq!(Object::decode(&object.encode()), Some(object));
        }
    }

    #[test]
    fn damaged_encodings_are_refused_or_decoded(bytes in proptest::collection::vec(any::<u8>(), 0..100)) {
        let _ = Object::decode(&bytes);
    }
}

#[test]
fn a_value_that_the_other_side_has_removed_is_gone() {
    let actor = |store| Actor { store: StoreId(store), epoch: 1 };
    let (nothing, mut one) = (VersionVector::default(), Object::default());
    let write = |object: &mut Object, store, update: Update, seen: &VersionVector| {
        update.apply(object, &Event { actor: actor(store), time: 1, seen }).unwrap();
    };
    write(&mut one, 1, Update::Put("old".into()), &nothing);
    let mut other = one.clone();
    write(&mut other, 2, Update::Put("new".into()), &one.seen);
    write(&mut one, 1, Update::Put("concurrent".into()), &nothing);
    one.join(&other);
    assert_eq!(one.siblings(), ["concurrent", "new"]);
    let seen = one.seen.clone();
    write(&mut one, 1, Update::Delete, &seen);
    other.join(&one);
    assert!(other.is_tombstone() && other.siblings().is_empty());
}
