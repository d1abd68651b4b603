//! A client of several servers that the test plays, in virtual time: it finds the one in charge, and
//! repeats only what may be repeated.

use std::time::Duration;

use crate::support::peer::{Dock, Peer, pipes};
use proto::raw::Response;
use proto::{ErrorCode, Message, Request, txn};
use tinykv_client::{Cause, Client, Cluster as _, Error, Options};
use tokio::task::JoinHandle;

/// A client of servers `a`, `b` and `c`, connected to `a`.
async fn connected() -> (Client, Peer, Dock) {
    let (pipes, mut dock) = pipes();
    let (client, peer) =
        tokio::join!(Client::connect_with(pipes, "a, b,c", Options::default()), dock.greeted());
    assert_eq!(peer.address, "a");
    (client.unwrap(), peer, dock)
}

fn put(client: &Client) -> JoinHandle<tinykv_client::Result<()>> {
    let raw = client.raw();
    tokio::spawn(async move { raw.put("key", "value").await })
}

fn get(client: &Client) -> JoinHandle<tinykv_client::Result<Option<bytes::Bytes>>> {
    let raw = client.raw();
    tokio::spawn(async move { raw.get("key").await })
}

/// Answers the next request: the server `to` is in charge.
async fn redirect(peer: &mut Peer, to: Option<&str>) {
    let (id, _) = peer.request().await;
    let error = proto::Error::redirect(ErrorCode::NotLeader, to.map(str::to_owned), "not me");
    peer.send(id, Message::Error(error)).await;
}

async fn done(peer: &mut Peer) {
    let (id, _) = peer.request().await;
    peer.answer(id, Response::Done).await;
}

/// Awaits `event` while `call` is pending; it is a failure if the call finishes first.
async fn during<T>(
    call: &mut JoinHandle<tinykv_client::Result<()>>,
    event: impl Future<Output = T>,
) -> T {
    tokio::select! {
        biased;
        value = event => value,
        result = call => panic!("the call is over: {result:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_is_named_is_followed_and_remembered() {
    let (client, mut a, mut dock) = connected().await;
    let mut write = put(&client);
    redirect(&mut a, Some("d")).await;
    let mut d = during(&mut write, dock.greeted()).await;
    assert_eq!(d.address, "d", "also one that the user did not name");
    during(&mut write, done(&mut d)).await;
    write.await.unwrap().unwrap();
    let mut write = put(&client);
    during(&mut write, done(&mut d)).await;
    write.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn servers_that_name_each_other_are_given_up() {
    let (client, mut a, mut dock) = connected().await;
    let mut write = put(&client);
    redirect(&mut a, Some("b")).await;
    let mut b = during(&mut write, dock.greeted()).await;
    let names = async {
        loop {
            redirect(&mut b, Some("a")).await;
            redirect(&mut a, Some("b")).await;
        }
    };
    let result = tokio::select! { result = write => result.unwrap(), () = names => unreachable!() };
    assert!(matches!(result, Err(Error::Redirect { .. })), "{result:?}");
}

#[tokio::test(start_paused = true)]
async fn where_none_is_in_charge_all_are_asked_until_one_is() {
    let (client, mut a, mut dock) = connected().await;
    let mut write = put(&client);
    redirect(&mut a, None).await;
    let mut b = dock.greeted().await;
    assert_eq!(b.address, "b");
    during(&mut write, redirect(&mut b, None)).await;
    during(&mut write, redirect(&mut a, Some("c"))).await;
    let mut c = during(&mut write, dock.greeted()).await;
    done(&mut c).await;
    write.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_server_that_is_gone_is_left() {
    let (client, a, mut dock) = connected().await;
    drop(a);
    dock.refuse(1);
    let read = get(&client);
    let mut b = dock.greeted().await;
    assert_eq!(b.address, "b");
    let (id, _) = b.request().await;
    b.value(id, "value").await;
    assert_eq!(read.await.unwrap().unwrap().as_deref(), Some(&b"value"[..]));
}

#[tokio::test(start_paused = true)]
async fn a_read_without_an_answer_is_asked_elsewhere_and_a_write_is_not() {
    let (client, mut a, mut dock) = connected().await;
    let write = put(&client);
    a.request().await;
    let result = write.await.unwrap();
    let is_deadline = |cause: &Cause| matches!(cause, Cause::Deadline { .. });
    assert!(
        matches!(&result, Err(Error::Undetermined { cause }) if is_deadline(cause)),
        "{result:?}"
    );
    // The next request goes to the next server.
    let started = tokio::time::Instant::now();
    let read = get(&client);
    let mut b = dock.greeted().await;
    b.request().await;
    let mut c = dock.greeted().await;
    let (id, _) = c.request().await;
    assert!(started.elapsed() < Duration::from_secs(2), "{:?}", started.elapsed());
    c.value(id, "value").await;
    assert_eq!(read.await.unwrap().unwrap().as_deref(), Some(&b"value"[..]));
}

/// Returns the next request on keys. The server tells a client that asks that it knows no scheduler.
async fn next_on_keys(peer: &mut Peer) -> (u64, Request) {
    loop {
        match peer.next().await.unwrap() {
            (id, Message::Request(Request::Admin(_))) => {
                let none = proto::admin::Response::Schedulers(Vec::new());
                peer.send(id, Message::Response(proto::Response::Admin(none))).await;
            }
            (id, Message::Request(request)) => return (id, request),
            other => panic!("{other:?} instead of a request"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_scan_stays_with_a_busy_server_and_leaves_a_silent_one() {
    let (client, mut a, mut dock) = connected().await;
    let (point, scanning) = (txn::ReadPoint::at(txn::Timestamp(1)), client.clone());
    let (start, end, limit) = ("k".into(), None, 1);
    let scan = txn::Read::Scan { start, end, limit, reverse: false, keys_only: false, point };
    let mut scan =
        tokio::spawn(async move { scanning.send(Request::TxnRead(scan)).await.map(drop) });
    assert!(matches!(next_on_keys(&mut a).await, (_, Request::TxnRead(_))));
    let mut busy = tokio::time::interval(Duration::from_millis(700));
    for _ in 0..5 {
        busy.tick().await;
        assert_eq!(dock.attempts().len(), 1);
        let write = put(&client);
        let (id, _) = next_on_keys(&mut a).await;
        a.answer(id, Response::Done).await;
        write.await.unwrap().unwrap();
    }
    let silent_since = tokio::time::Instant::now();
    let mut b = during(&mut scan, dock.greeted()).await;
    assert!(matches!(next_on_keys(&mut b).await, (_, Request::TxnRead(_))));
    let Options { attempt_timeout, backoff_min, .. } = Options::default();
    assert!(
        (attempt_timeout..=attempt_timeout + 2 * backoff_min).contains(&silent_since.elapsed())
    );
}

#[tokio::test(start_paused = true)]
async fn large_commits_wait_for_each_other_outside_their_timeout_and_small_ones_pass() {
    let (client, mut store, _dock) = crate::support::peer::connected(Options::default()).await;
    let commit = |keys: usize| {
        let (start_ts, commit_ts) = (txn::Timestamp(1), txn::Timestamp(2));
        let step = txn::Write::Commit { keys: vec!["k".into(); keys], start_ts, commit_ts };
        let client = client.clone();
        tokio::spawn(async move { client.send(Request::TxnWrite(step)).await })
    };
    let commits = [20_000, 20_000, 20_000, 1].map(commit);
    let mut arrivals = Vec::new();
    for _ in 0..3 {
        let mut ids = Vec::new();
        // Three rounds take longer than one request may.
        let end = tokio::time::Instant::now() + Duration::from_secs(4);
        while let Ok(next) = tokio::time::timeout_at(end, next_on_keys(&mut store)).await {
            let (id, Request::TxnWrite(step)) = next else { panic!("{next:?}") };
            ids.push((id, step.bytes()));
        }
        arrivals.push(Vec::from_iter(ids.iter().map(|(_, keys)| *keys)));
        for (id, _) in ids {
            store.send(id, Message::Response(proto::Response::Txn(txn::Response::Done))).await;
        }
    }
    assert_eq!(arrivals, [vec![20_000, 1], vec![20_000], vec![20_000]]);
    for commit in commits {
        commit.await.unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_is_not_preferred_for_its_open_connection() {
    let (client, mut a, mut dock) = connected().await;
    let write = put(&client);
    a.request().await;
    write.await.unwrap().unwrap_err();
    dock.refuse(1);
    let mut write = put(&client);
    let mut c = during(&mut write, dock.greeted()).await;
    assert_eq!(c.address, "c");
    done(&mut c).await;
    write.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_first_that_answers_is_enough_to_connect() {
    let (pipes, mut dock) = pipes();
    dock.refuse(2);
    let connecting = Client::connect_with(pipes.clone(), "a,b,c", Options::default());
    let (client, peer) = tokio::join!(connecting, dock.greeted());
    assert_eq!(peer.address, "c");
    drop(client.unwrap());
    dock.refuse(3);
    let result = Client::connect_with(pipes.clone(), "a,b,c", Options::default()).await;
    assert!(matches!(result, Err(Error::Unreachable { .. })));
    let result = Client::connect_with(pipes, " , ", Options::default()).await;
    assert!(matches!(result, Err(Error::Invalid(_))));
}

#[tokio::test(start_paused = true)]
async fn all_that_wait_for_a_failed_connection_go_to_the_next_server() {
    let (client, a, mut dock) = connected().await;
    drop(a);
    tokio::task::yield_now().await;
    let writes: Vec<_> = (0..20).map(|_| put(&client)).collect();
    let mut silent = Vec::new();
    let mut b = loop {
        match dock.silent().await {
            peer if peer.address == "b" => break peer,
            peer => silent.push(peer),
        }
    };
    b.greet().await;
    tokio::spawn(async move {
        for _ in 0..20 {
            done(&mut b).await;
        }
    });
    for write in writes {
        write.await.unwrap().unwrap();
    }
}
