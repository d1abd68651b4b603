//! Each test runs without a ring, and with one. Where the kernel forbids io_uring, they check that this is the reason.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream as Client};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use rustix::io::Errno;

use super::*;

const PATIENCE: Duration = Duration::from_secs(30);

async fn with_each_queue(test: impl AsyncFn(Arc<IoQueue>)) {
    let ring = IoQueue::new().inspect_err(|error| {
        let code = Errno::from_io_error(error);
        assert!(
            matches!(code, None | Some(Errno::PERM | Errno::ACCESS | Errno::NOSYS | Errno::INVAL)),
            "{error}"
        );
    });
    for queue in [IoQueue::with(None)].into_iter().chain(ring) {
        tokio::time::timeout(PATIENCE, test(Arc::new(queue))).await.expect("no event is lost");
    }
}

fn connect(queue: &Arc<IoQueue>) -> (Socket, Client) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = Client::connect(listener.local_addr().unwrap()).unwrap();
    client.set_read_timeout(Some(PATIENCE)).unwrap();
    let (socket, _) = listener.accept().unwrap();
    socket.set_nonblocking(true).unwrap();
    (Socket::new(TcpStream::from_std(socket).unwrap().into(), Some(Arc::clone(queue))), client)
}

async fn readable(socket: &Socket) {
    let Socket::Queued(it) = socket else { panic!("it has no TLS") };
    it.socket.readable().await.unwrap();
}

fn rest_of(mut client: Client) -> Vec<u8> {
    let mut bytes = Vec::new();
    client.read_to_end(&mut bytes).unwrap();
    bytes
}

#[tokio::test]
async fn more_clients_than_one_call_takes_get_their_own_bytes_back() {
    with_each_queue(async |queue| {
        let echo = async |number: usize| {
            let (mut socket, mut client) = connect(&queue);
            // Some fill the buffer exactly, some several times.
            let (sent, mut bytes) = (format!("{number:04}").repeat(number + 1), BytesMut::new());
            for round in 1..=2 {
                client.write_all(sent.as_bytes()).unwrap();
                while bytes.len() < round * sent.len() {
                    bytes.reserve(64);
                    assert_ne!(socket.read(&mut bytes, Turn::Shared).await.unwrap(), 0);
                }
            }
            socket.offer(&mut bytes).await.unwrap();
            poll_fn(|cx| socket.poll_write_all(cx, &mut bytes)).await.unwrap();
            socket.shutdown().await.unwrap();
            assert_eq!(rest_of(client), sent.repeat(2).as_bytes());
        };
        tokio::task::coop::unconstrained(join_all((0..200).map(echo))).await;
    })
    .await;
}

#[tokio::test]
async fn a_cancelled_read_loses_nothing() {
    with_each_queue(async |queue| {
        let ((mut socket, mut client), mut input) = (connect(&queue), BytesMut::with_capacity(100));
        input.extend_from_slice(b"half ");
        client.write_all(b"a request").unwrap();
        readable(&socket).await;
        assert!(socket.read(&mut input, Turn::Shared).now_or_never().is_none());
        queue.submit();
        input.reserve(100);
        socket.read(&mut input, Turn::Shared).await.unwrap();
        assert_eq!(input, "half a request");
    })
    .await;
}

/// Otherwise a blocked pop could take a job for a client that has left.
#[tokio::test]
async fn a_read_can_see_the_end_of_the_stream_in_its_first_poll() {
    with_each_queue(async |queue| {
        let (mut socket, _) = connect(&queue);
        readable(&socket).await;
        let read = socket.read(&mut BytesMut::with_capacity(8), Turn::Now).now_or_never();
        assert_eq!(read.unwrap().unwrap(), 0);
    })
    .await;
}

#[tokio::test]
async fn an_aborted_task_sends_its_queued_answer_and_closes() {
    with_each_queue(async |queue| {
        let (mut socket, mut client) = connect(&queue);
        client.write_all(b"?").unwrap();
        socket.read(&mut BytesMut::with_capacity(8), Turn::Shared).await.unwrap();
        assert!(socket.offer(&mut "+OK".into()).now_or_never().is_none());
        drop(socket);
        assert_eq!(rest_of(client), b"+OK");
    })
    .await;
}

#[tokio::test]
async fn a_client_that_is_stalled_or_gone_affects_no_other() {
    with_each_queue(async |queue| {
        let [(mut stalled, slow), (mut gone, reset), (mut well, reader)] =
            [(); 3].map(|()| connect(&queue));
        socket2::SockRef::from(&reset).set_linger(Some(Duration::ZERO)).unwrap();
        drop(reset);
        readable(&gone).await;
        let (mut rounds, mut large) = (0, BytesMut::new());
        while large.is_empty() {
            rounds += 1;
            large.resize(QUEUED_BYTES_MAX, 0);
            let (mut lost, mut small) = ("x".into(), "y".into());
            let (a, b, c) = tokio::join!(
                stalled.offer(&mut large),
                gone.offer(&mut lost),
                well.offer(&mut small)
            );
            assert_eq!((a.is_ok(), b.is_ok(), c.is_ok()), (true, false, true));
        }
        drop((stalled, well));
        assert_eq!(rest_of(reader), b"y".repeat(rounds));
        assert_eq!(rest_of(slow).len() + large.len(), rounds * QUEUED_BYTES_MAX);
    })
    .await;
}

#[tokio::test]
async fn a_large_answer_does_not_wait_for_others() {
    with_each_queue(async |queue| {
        let (mut socket, _client) = connect(&queue);
        assert!(socket.offer(&mut BytesMut::zeroed(100_000)).now_or_never().is_some());
    })
    .await;
}
