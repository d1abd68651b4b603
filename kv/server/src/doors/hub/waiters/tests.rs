//! Tests of the queues of blocked clients.

use rand::prelude::*;
use testkit::wait_until;

use super::*;
use crate::doors::hub::relay::outbox::Outbox;

/// Otherwise the client would sit out its courtesy for each element that an older one takes.
#[test]
fn a_client_that_has_deferred_gets_its_turn_once_no_older_one_is_left() {
    let relay = Arc::new(Relay::new(None, 1, Arc::default()));
    let (waiters, key) = (Arc::new(Waiters::new(relay)), (Cf::Default, Bytes::from("list")));
    let announce = |store, since| waiters.note_remote(store, on_wire(&key), since);
    announce(2, Some((1, 2)));
    announce(3, Some((2, 3)));
    let mut place =
        waiters.enter(std::slice::from_ref(&key), Some(Rivalry::Elements(Group::List)), 7);
    let mut defers = || match place.wakes.try_recv() {
        Ok(Wake::Turn(baton)) => Some(baton.defers()),
        _ => None,
    };
    waiters.wake(&key, || None);
    assert_eq!(defers(), Some(true));
    announce(2, None);
    assert_eq!(defers(), None, "the client of store 3 is older too");
    announce(3, Some((u64::MAX / 2, 3)));
    assert_eq!(defers(), Some(false));
    announce(3, None);
    assert_eq!(defers(), None, "it has had its turn");
}

#[test]
fn concurrent_writes_wake_different_clients_and_none_is_left_out() {
    let relay = Arc::new(Relay::new(None, 1, Arc::default()));
    let (waiters, key) = (Arc::new(Waiters::new(relay)), (Cf::Default, Bytes::from("list")));
    let [mut older, mut younger] = [1, 2].map(|id| {
        waiters.enter(std::slice::from_ref(&key), Some(Rivalry::Elements(Group::List)), id)
    });
    let take = |place: &mut Place| match place.wakes.try_recv() {
        Ok(Wake::Turn(baton)) => baton,
        other => panic!("no turn: {other:?}"),
    };
    let writer = Handover::default();
    (0..2).for_each(|_| waiters.wake(&key, || Some(writer.sender.clone())));
    let (mut first, second) = (take(&mut older), take(&mut younger));
    first.lacks(Some(Rivalry::Elements(Group::List)));
    drop(first);
    // The younger one is served, and the second write may have added more.
    drop((younger, second));
    take(&mut older);
}

/// The queues of the stores from 1 on, with what each has sent.
struct Stores(Vec<(Arc<Waiters>, Arc<Outbox>)>);

fn key(name: impl ToString) -> Key {
    (Cf::Default, name.to_string().into())
}

impl Stores {
    fn new(count: u64) -> Stores {
        let relays = (1..=count).map(|store| Outbox::relay(store, count));
        Stores(relays.map(|(relay, outbox)| (Arc::new(Waiters::new(relay)), outbox)).collect())
    }

    fn at(&self, store: u64) -> &Arc<Waiters> {
        &self.0[store as usize - 1].0
    }

    fn block(&self, store: u64, keys: &[Key]) -> Place {
        let place = self.at(store).enter(keys, Some(Rivalry::Elements(Group::List)), 0);
        place.block();
        place
    }

    /// Delivers messages until none is left. Returns the receiver of each.
    fn settle(&self) -> Vec<u64> {
        let mut receivers = Vec::new();
        for _ in 0..10 {
            let before = receivers.len();
            for (from, (_, outbox)) in (1..).zip(&self.0) {
                for (to, message) in outbox.take() {
                    receivers.push(to);
                    match message {
                        DoorMessage::Waiting(key, it) => self.at(to).note_remote(from, key, it),
                        DoorMessage::StillWaiting(list) => self.at(to).note_list(from, list),
                        DoorMessage::Wake(key) => self.at(to).wake_from_remote(key),
                        other => panic!("{other:?}"),
                    }
                }
            }
            if receivers.len() == before {
                return receivers;
            }
        }
        panic!("the stores keep answering each other: {receivers:?}");
    }

    async fn repeat(&self) -> Vec<u64> {
        for (waiters, _) in &self.0 {
            waiters.repeat().await;
        }
        self.settle()
    }
}

#[tokio::test(start_paused = true)]
async fn a_busy_queue_costs_the_stores_without_clients_nothing() {
    let stores = Stores::new(20);
    let mut places = [1, 2].map(|store| stores.block(store, &[key("jobs")]));
    assert!(stores.settle().contains(&20));
    for store in [1, 2, 1, 2] {
        stores.at(3).wake(&key("jobs"), || None);
        // The client is served, and returns.
        places[store as usize - 1] = stores.block(store, &[]);
        places[store as usize - 1] = stores.block(store, &[key("jobs")]);
        assert_eq!(stores.settle().into_iter().max(), Some(2));
    }
}

#[tokio::test(start_paused = true)]
async fn many_idle_queues_are_repeated_in_few_messages() {
    let (stores, keys) = (Stores::new(2), Vec::from_iter((0..10_000).map(key)));
    let _place = stores.block(1, &keys);
    drop(stores.0[0].1.take());
    assert_eq!(stores.repeat().await, [2; 4]);
    assert_eq!(stores.at(2).keys().len(), keys.len(), "the lost announcements are made up for");
}

#[tokio::test(start_paused = true)]
async fn every_write_wakes_the_oldest_client_and_only_the_others_defer() {
    let (rng, stores, queue) = (&mut StdRng::seed_from_u64(1), Stores::new(4), [key("jobs")]);
    let mut places: Vec<(u64, Place)> = Vec::new();
    for tenth in 0..5000 {
        tokio::time::advance(Duration::from_millis(100)).await;
        if tenth % 10 == 0 {
            stores.repeat().await;
        }
        // Slow phases let announcements expire.
        for _ in 0..rng.random_range(0..3) * u32::from(tenth % 200 < 50 || rng.random_bool(0.1)) {
            let store = rng.random_range(1..=4);
            match rng.random_range(0..places.len() + 2) {
                at if at < places.len() => drop(places.remove(at)),
                _ => places.push((store, stores.block(store, &queue))),
            }
        }
        stores.settle();
        let mut defers = || {
            let turn = |(_, place): &mut (u64, Place)| {
                let Ok(Wake::Turn(baton)) = place.wakes.try_recv() else { return None };
                Some(baton.defers())
            };
            places.sort_by_key(|(_, place)| place.ticket);
            Vec::from_iter(places.iter_mut().map(turn))
        };
        wait_until("earlier batons have gone round", || defers().iter().all(Option::is_none));
        stores.at(rng.random_range(1..=4)).wake(&queue[0], || None);
        stores.settle();
        let found = defers();
        let has_older = |at: usize| Some(places[..at].iter().any(|it| it.0 != places[at].0));
        assert_eq!(found, Vec::from_iter((0..places.len()).map(has_older)), "at {tenth}");
    }
    places.clear();
    stores.settle();
    tokio::time::advance(Duration::from_secs(3)).await;
    stores.repeat().await;
    assert!(stores.0.iter().all(|(waiters, _)| waiters.is_empty()));
}
