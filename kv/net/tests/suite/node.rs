//! Nodes on sockets: requests, strangers and back-pressure.

use std::sync::mpsc;

use tinykv_net::tls::{Role, Subject};
use tinykv_net::{Error, MESSAGE_BYTES_MAX, Node, Options, Router, call};

use crate::support::{Note, Pki, Record, listen, nodes, recorder};

#[tokio::test]
async fn requests_share_one_connection_in_each_direction() {
    let [one, _two] = nodes(recorder);
    for size in [1, 100_000, 3] {
        assert_eq!(one.request(2, &Note(vec![0; size].into())).await.unwrap(), size);
    }
    assert_eq!(one.metrics().connections.get(), 2);
    assert!(matches!(one.request(2, &Note("".into())).await, Err(Error::Failed(_))));
    assert!(matches!(one.send(9, &Note("who".into())).await, Err(Error::Invalid(_))));
    let huge = Note(vec![0; MESSAGE_BYTES_MAX].into());
    assert!(matches!(one.send(2, &huge).await, Err(Error::Invalid(_))));
}

#[tokio::test]
async fn a_stranger_needs_a_certificate_and_reaches_no_handler_for_members() {
    let (pki, [(listener, options)]) = (Pki::new(), listen());
    let options = Options { tls: Some(pki.node(1)), ..options };
    let node = Node::start(listener, options, Record::default(), recorder()).unwrap();
    let client = pki.tls(&Subject::local(Role::Client, "client"));
    for (tls, reason) in [(None, "TLS only"), (Some(&client), "for members only")] {
        let error =
            call(&node.address().to_string(), 1, tls, &Note("hi".into())).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
    assert!(node.with(|record, _| record.notes.is_empty()));
}

#[test]
fn a_busy_receiver_holds_the_sender_back_and_loses_nothing() {
    const QUEUE_BYTES: usize = 1 << 20;
    let [ours, theirs] = [(); 2].map(|()| tokio::runtime::Runtime::new().unwrap());
    let [one, two] = listen();
    let (release, released) = mpsc::channel::<()>();
    let blocking = Router::default().on(move |count: &mut u32, _, _, _: Note| {
        let _ = released.recv();
        *count += 1;
    });
    let receiver = theirs.block_on(async { Node::start(two.0, two.1, 0, blocking).unwrap() });
    ours.block_on(async {
        let options = Options { queue_bytes_max: QUEUE_BYTES, request_ticks: 10, ..one.1 };
        let sender = Node::start(one.0, options, (), Router::default()).unwrap();
        sender.until(|(), context| context.is_up(2)).await;
        let (note, mut sent) = (Note(vec![0; QUEUE_BYTES / 4].into()), 0);
        while sender.send(2, &note).await.is_ok() {
            sent += 1;
            assert!(sender.status()[0].queued_bytes <= QUEUE_BYTES);
            assert!(sent < 1000, "sockets hold something, but not 250 MiB");
        }
        assert_eq!(sender.metrics().dropped_full.get(), 0);
        drop(release);
        receiver.until(|count, _| *count == sent).await;
    });
}
