//! Each limit: what a client hears, and which metric counts it.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};

use bytes::{Bytes, BytesMut};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use testkit::wait_until;
use tinykv_server::Running;

use crate::support::program::Program;
use crate::support::resp::{Resp, encode, show};
use crate::support::{http, start};

/// Number of rejections due to a limit.
fn rejected(server: &Running, limit: &str) -> f64 {
    let status = server.addresses().status.unwrap();
    http::metric(status, &format!("tinykv_rejected_total{{limit=\"{limit}\"}}"))
}

#[test]
fn connections_beyond_the_limit_hear_why() {
    let server = start::start_memory(&["--max-connections=2"]);
    let mut first = Resp::connect(start::resp(&server));
    let mut second = Resp::connect(start::resp(&server));
    assert_eq!((first.run("PING"), second.run("PING")), ("PONG".into(), "PONG".into()));
    let mut third = Resp::connect(start::resp(&server));
    let reply = show(&third.receive().unwrap());
    assert_eq!(reply, "(error) ERR max number of clients reached");
    assert_eq!(third.receive(), None);
    assert!(rejected(&server, "connections") >= 1.0);
    // A place that is given up is free for the next.
    assert_eq!(first.run("QUIT"), "OK");
    assert_eq!(first.receive(), None);
    wait_until("the connections are closed", || {
        http::metric(server.addresses().status.unwrap(), "tinykv_connections_open") <= 1.0
    });
    assert_eq!(Resp::connect(start::resp(&server)).run("PING"), "PONG");
}

#[test]
fn idle_connections_leave_file_descriptors_to_the_data() {
    let folder = tempfile::tempdir().unwrap();
    let server = Program::start(folder.path(), &["--segment-size=64KiB", "--sync=never"]);
    let limit = Rlimit { current: Some(160), maximum: Some(160) };
    let process = Pid::from_raw(server.process.id().cast_signed());
    prlimit(process, Resource::Nofile, limit).unwrap();
    let mut client = Resp::connect(server.resp());
    // From its first answer on it is served for certain.
    assert_eq!(client.run("PING"), "PONG");
    let ports = ["status", "native", "resp"].map(|port| server.field(port).parse().unwrap());
    let connect = |port: &SocketAddr| TcpStream::connect(port).unwrap();
    let idle: Vec<TcpStream> = ports.iter().cycle().take(600).map(connect).collect();
    // Each value needs a segment of its own.
    let value = vec![b'x'; 60 << 10];
    for key in 0..200 {
        let answer = client.run_words(&[b"SET", format!("key{key}").as_bytes(), &value]);
        assert_eq!(answer, "OK", "key {key}");
    }
    // Whoever goes away makes room for others.
    drop(idle);
    wait_until("the last write is executed", || {
        Resp::connect(server.resp()).run("EXISTS key199") == "1"
    });
}

#[test]
fn a_request_that_is_too_large_ends_its_connection() {
    let server = start::start_memory(&["--max-request-size=1MiB"]);
    let mut client = Resp::connect(start::resp(&server));
    assert_eq!(client.run_words(&[b"SET", b"k", &vec![b'x'; 1 << 20]]), "OK");
    client.send_raw(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048577\r\n");
    let reply = show(&client.receive().unwrap());
    assert_eq!(reply, "(error) ERR Protocol error: invalid bulk length");
    assert_eq!(client.receive(), None);
    assert!(rejected(&server, "protocol") >= 1.0);
}

#[test]
fn an_idle_connection_is_closed_and_a_busy_one_is_not() {
    let server = start::start_memory(&["--idle-timeout=500ms"]);
    let mut idle = Resp::connect(start::resp(&server));
    let mut slow = Resp::connect(start::resp(&server));
    let mut busy = Resp::connect(start::resp(&server));
    slow.send_raw(b"*1\r\n$4\r\nPI");
    // Talks until the others are gone.
    wait_until("the idle clients are dropped", || {
        assert_eq!(busy.run("PING"), "PONG");
        rejected(&server, "idle") >= 2.0
    });
    assert_eq!(idle.receive(), None);
    assert_eq!(slow.receive(), None);
    assert_eq!(busy.run("PING"), "PONG");
}

#[test]
fn a_client_that_takes_no_answers_is_closed() {
    let server = start::start_memory(&["--write-timeout=300ms"]);
    let mut client = Resp::connect(start::resp(&server));
    client.run_words(&[b"SET", b"large", &vec![b'x'; 4 << 20]]);
    client.send_raw(&encode(&[b"GET", b"large"]).repeat(20));
    wait_until("the slow client is dropped", || rejected(&server, "slow") >= 1.0);
}

/// Has connections ask for 64 MiB each without taking any of it, until one is closed; those before
/// it go on, and others are served. A door that `may_refuse` reads can stay within the limit without closing any.
fn ask_without_reading(door: impl Fn(&Running) -> SocketAddr, ask: &[u8], may_refuse: bool) {
    let server = start::start_memory(&["--max-pending-answers=8MiB", "--write-timeout=1h"]);
    let mut client = Resp::connect(start::resp(&server));
    client.run_words(&[b"SET", b"large", &vec![b'x'; 4 << 20]]);
    let mut silent: Vec<TcpStream> = Vec::new();
    let status = server.addresses().status.unwrap();
    wait_until("the limit on answers takes effect", || {
        silent.push(TcpStream::connect(door(&server)).unwrap());
        // One that is closed takes no more.
        let _ = silent.last_mut().unwrap().write_all(&ask.repeat(16));
        assert_eq!(client.run("PING"), "PONG");
        let waiting = http::metric(status, "tinykv_pending_answer_bytes");
        assert!(waiting < f64::from(16 << 20), "{waiting}");
        let is_full = silent.len() >= 100 && waiting > f64::from(4 << 20);
        rejected(&server, "answers") >= 1.0 || may_refuse && is_full
    });
    // A disconnect releases the client's buffers.
    drop(silent);
    wait_until("no answer is pending", || {
        http::metric(status, "tinykv_pending_answer_bytes") <= 0.0
    });
    assert_eq!(client.run("STRLEN large"), (4 << 20).to_string());
}

#[test]
fn clients_that_take_no_answers_share_a_bounded_room() {
    ask_without_reading(start::resp, &encode(&[b"GET", b"large"]), false);
    let key = Bytes::from_static(b"large");
    let get = proto::raw::Request::Get { cf: "default".to_owned(), key };
    let mut ask = BytesMut::new();
    proto::Message::Request(proto::Request::Raw(get)).encode(1, 1 << 20, &mut ask).unwrap();
    ask_without_reading(|server| server.addresses().native.unwrap(), &ask, true);
}

/// Ten connections begin a large request each, and do not end it: the server takes no more of them than
/// the limit, one request, and what it reads at once of each, and serves others.
fn begin_without_ending(door: impl Fn(&Running) -> SocketAddr, begun: &[u8]) {
    let flags = ["--max-pending-requests=4MiB", "--write-timeout=1h", "--threads=1"];
    let server = start::start_memory(&flags);
    let status = server.addresses().status.unwrap();
    let mut client = Resp::connect(start::resp(&server));
    let mut others: Vec<(TcpStream, &[u8])> = Vec::new();
    for _ in 0..10 {
        let socket = TcpStream::connect(door(&server)).unwrap();
        socket.set_nonblocking(true).unwrap();
        others.push((socket, begun));
    }
    let taken = || http::metric(status, "tinykv_received_bytes_total");
    let (mut rounds, room) = (0, f64::from(10 << 20));
    while rounds < 300 {
        for (socket, rest) in &mut others {
            let sent = socket.write(rest).unwrap_or(0);
            *rest = &rest[sent..];
        }
        assert_eq!(client.run("PING"), "PONG");
        assert!(taken() < room, "{} bytes are taken", taken());
        rounds += i32::from(taken() > f64::from(4 << 20));
    }
    // A disconnect releases the client's buffers.
    drop(others);
    assert_eq!(client.run_words(&[b"SET", b"large", &vec![b'x'; 3 << 20]]), "OK");
    wait_until("no request is pending", || {
        http::metric(status, "tinykv_pending_request_bytes") <= 0.0
    });
}

#[test]
fn requests_that_do_not_end_share_a_bounded_room() {
    let request = encode(&[b"SET", b"large", &vec![b'x'; 3 << 20]]);
    begin_without_ending(start::resp, &request[..request.len() - 1000]);
    // A frame may have 16 MiB.
    let mut frame = BytesMut::from(&(3_u32 << 20).to_be_bytes()[..]);
    frame.extend_from_slice(&[1, 2, 0, 0, 0, 0, 0, 0, 0, 1]);
    frame.resize((3 << 20) - 1000, 0);
    begin_without_ending(|server| server.addresses().native.unwrap(), &frame);
}

#[test]
fn a_client_that_does_not_end_a_large_request_is_closed() {
    let server = start::start_memory(&["--write-timeout=300ms"]);
    let mut client = Resp::connect(start::resp(&server));
    let request = encode(&[b"SET", b"large", &vec![b'x'; 1 << 20]]);
    client.send_raw(&request[..request.len() - 1]);
    assert_eq!(client.receive(), None);
    assert!(rejected(&server, "slow") >= 1.0);
}

#[test]
fn many_requests_of_one_connection_wait_their_turn() {
    let server = start::start_memory(&["--max-connection-inflight=1"]);
    let mut client = Resp::connect(start::resp(&server));
    client.send_raw(&encode(&[b"INCR", b"n"]).repeat(5000));
    for n in 1..=5000 {
        assert_eq!(show(&client.receive().unwrap()), n.to_string());
    }
}

#[test]
fn what_the_status_address_tells() {
    let server = start::start_memory(&[]);
    let status = server.addresses().status.unwrap();
    let mut client = Resp::connect(start::resp(&server));
    client.run("SET a 1");
    client.run("GET a");
    client.run("INCR");
    client.run("FOO");
    assert_eq!(http::get(status, "/health"), (200, "ok\n".into()));
    assert_eq!(http::get(status, "/nothing").0, 404);
    let (code, text) = http::get(status, "/status");
    let facts: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(code, 200);
    assert_eq!(facts["version"], env!("CARGO_PKG_VERSION"));
    let engine = start::engine().unwrap_or_else(|| "memory".to_owned());
    assert_eq!((&facts["engine"], &facts["keys"]), (&engine.into(), &1.into()));
    assert_eq!(facts["addresses"]["resp"], start::resp(&server).to_string());
    let resp = |command: &str, result: &str| {
        let labels = format!("{{command=\"{command}\",result=\"{result}\"}}");
        http::metric(status, &format!("tinykv_resp_requests_total{labels}"))
    };
    assert_eq!((resp("set", "ok"), resp("get", "ok")), (1.0, 1.0));
    assert_eq!(resp("unknown", "error"), 2.0);
    assert_eq!(http::metric(status, "tinykv_engine_keys{cf=\"default\"}"), 1.0);
    assert_eq!(http::metric(status, "tinykv_connections_open"), 1.0);
    assert!(http::metric(status, "tinykv_write_groups_total") >= 1.0);
    let (_, text) = http::get(status, "/metrics");
    assert!(text.ends_with("# EOF\n"), "{text}");
}
