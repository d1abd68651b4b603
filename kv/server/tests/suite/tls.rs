//! TLS at every port: honest clients are served, also while keys change, and attackers achieve nothing.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, SystemTime};

use bytes::BytesMut;
use client::{Client, Options};
use net::Stream;
use net::tls::{Authority, Role, Subject, Tls, TlsFiles};
use proto::peer_frame::PeerFrame;
use proto::scheduler::{Addresses, Registration, Request};
use tempfile::TempDir;
use testkit::Wait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::strangers::{encode, fatal_heartbeat, hello};
use crate::support::cluster::Cluster;
use crate::support::program::{Program, command, complaint, scheduler_command};

fn authority() -> (Authority, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    (Authority::create(folder.path()).unwrap(), folder)
}

fn store(id: u64) -> Subject {
    Subject { id: Some(id), ..Subject::local(Role::Store, &format!("store{id}")) }
}

fn tls(authority: &Authority, subject: &Subject) -> Tls {
    Tls::open(authority.issue(subject).unwrap()).unwrap()
}

/// Issues a certificate, and returns the flags of its server.
fn flags(authority: &Authority, subject: &Subject) -> [String; 4] {
    let files = authority.issue(subject).unwrap();
    [
        ("cert", files.certificate),
        ("key", files.key),
        ("ca", files.authority),
        ("crl", files.revocations),
    ]
    .map(|(flag, file)| format!("--tls-{flag}={}", file.unwrap().display()))
}

/// Starts the first `running` of three stores.
fn cluster(authority: &Authority, running: u64, more: &[&str]) -> Cluster {
    let mut cluster = Cluster::prepare(3, more, BTreeMap::new());
    for id in 1..=running {
        cluster.set_flags(id, &flags(authority, &store(id)).each_ref().map(String::as_str));
        cluster.start_store(id);
    }
    cluster
}

async fn client(server: &Program, tls: Tls) -> Client {
    let (timeout, retries) = (Duration::from_mins(5), 1000);
    let options = Options {
        tls: Some(tls),
        timeout,
        connect_timeout: timeout,
        retries,
        ..Options::default()
    };
    Client::connect(server.field("native"), options).await.unwrap()
}

/// Sends a request, and returns the beginning of the answer.
async fn ask(address: &str, tls: Option<&Tls>, request: &[u8]) -> io::Result<String> {
    let (mut stream, mut answer) = (Stream::connect(address, tls).await?, Vec::with_capacity(4096));
    stream.write_all(request).await?;
    stream.flush().await?;
    match stream.read_buf(&mut answer).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(String::from_utf8_lossy(&answer).into_owned()),
    }
}

/// Sends bytes, and returns all that comes until the server closes the connection.
async fn tell(address: &str, tls: Option<&Tls>, bytes: &[u8]) -> Vec<u8> {
    let (mut stream, mut answer) = (Stream::connect(address, tls).await.unwrap(), Vec::new());
    // It may close before it has read everything.
    let _ = (stream.write_all(bytes).await, stream.shutdown().await);
    let _ = stream.read_to_end(&mut answer).await;
    answer
}

/// Asks through an attacker, who records the client's bytes and XORs the request's last one with `flip`.
/// Returns whether the client was answered, and the recording.
async fn intercept(address: &str, tls: &Tls, request: &[u8], flip: u8) -> (bool, Vec<u8>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (detour, mut recording) = (listener.local_addr().unwrap().to_string(), Vec::new());
    let attack = async {
        let (mut from_client, mut to_client) = listener.accept().await?.0.into_split();
        let (mut from_server, mut to_server) = TcpStream::connect(address).await?.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
        let mut head = [0; 5];
        while from_client.read_exact(&mut head).await.is_ok() {
            let mut body = vec![0; u16::from_be_bytes([head[3], head[4]]).into()];
            from_client.read_exact(&mut body).await?;
            // A record of TLS 1.3 adds a type and a tag.
            if body.len() == request.len() + 17 {
                body[request.len() - 1] ^= flip;
            }
            let record = [&head[..], &body].concat();
            recording.extend(&record);
            to_server.write_all(&record).await?;
        }
        io::Result::Ok(())
    };
    let (answer, _) = tokio::join!(ask(&detour, Some(tls), request), attack);
    (answer.is_ok(), recording)
}

/// Returns each port with a request of each of its protocols, and a part of the answer.
fn requests() -> [(&'static str, Vec<u8>, &'static str); 6] {
    let mut ping = BytesMut::new();
    proto::Message::Ping.encode(u64::from_be_bytes(*b"8 bytes!"), 100, &mut ping).unwrap();
    let live = b"GET /live HTTP/1.1\r\nHost: test\r\n\r\n";
    [
        ("resp", b"PING\r\n".into(), "+PONG"),
        ("native", ping.into(), "8 bytes!"),
        ("native", live.into(), "200 OK"),
        // gRPC begins so, and is answered with a frame of settings.
        ("native", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".into(), "\x04\0\0\0\0\0"),
        ("status", live.into(), "200 OK"),
        ("peer", encode(&PeerFrame::Hello(hello(2))), "tinykv-server"),
    ]
}

#[tokio::test]
async fn every_port_serves_a_good_certificate_and_nothing_else() {
    let ((ours, _folder), (theirs, _other)) = (authority(), authority());
    let subject = |name| Subject::local(Role::Store, name);
    let expires = SystemTime::now() - Duration::from_hours(1);
    let TlsFiles { certificate, key, .. } = theirs.issue(&store(2)).unwrap();
    let bad = [
        (tls(&ours, &subject("revoked")), "is revoked"),
        (tls(&ours, &Subject { expires, ..subject("expired") }), "has expired"),
        (
            Tls::open(TlsFiles { certificate, key, ..ours.trust() }).unwrap(),
            "not from an authority",
        ),
        (Tls::open(ours.trust()).unwrap(), "requires a certificate"),
    ];
    ours.revoke(&bad[0].0.certificate().unwrap()).unwrap();
    let (good, cluster) = (tls(&ours, &store(2)), cluster(&ours, 1, &["--tls-auth-clients"]));
    for (port, request, expected) in requests() {
        let address = cluster.stores[&1].field(port);
        let answer = ask(address, Some(&good), &request).await.unwrap();
        assert!(answer.contains(expected), "{port}: {answer:?}");
        for (tls, reason) in &bad {
            let error = ask(address, Some(tls), &request).await.unwrap_err().to_string();
            assert!(error.contains(reason), "{port}: {error}");
        }
        let plain = ask(address, None, &request).await.unwrap();
        // The status address answers with an alert of TLS.
        assert!(plain.contains("TLS only") || plain.starts_with('\x15'), "{port}: {plain:?}");
        assert!(!intercept(address, &good, &request, 1).await.0, "{port}: tampered");
        assert!(intercept(address, &good, &request, 0).await.0, "{port}: only recorded");
    }
}

#[tokio::test]
async fn a_client_beyond_the_limit_is_refused_in_its_own_protocol() {
    let (authority, _folder) = authority();
    let good = tls(&authority, &Subject::local(Role::Client, "app"));
    let cluster = cluster(&authority, 1, &["--max-connections=1"]);
    let server = &cluster.stores[&1];
    let mut only = Stream::connect(server.field("resp"), Some(&good)).await.unwrap();
    only.write_all(b"PING\r\n").await.unwrap();
    only.flush().await.unwrap();
    assert_eq!(only.read_u8().await.unwrap(), b'+');
    let reasons = ["max number of clients", "as many connections", "503", "\x04\0\0\0\0\0"];
    for ((port, request, _), reason) in requests().into_iter().zip(reasons) {
        let answer = ask(server.field(port), Some(&good), &request).await.unwrap();
        assert!(answer.contains(reason), "{port}: {answer:?}");
    }
}

#[tokio::test]
async fn a_recorded_session_is_neither_readable_nor_replayable() {
    let (authority, folder) = authority();
    let server = Program::spawn(
        command(&folder.path().join("data"), &[]).args(flags(&authority, &store(1))),
    );
    let (address, anonymous) = (server.field("resp"), Tls::open(authority.trust()).unwrap());
    let request = b"INCR the-counter\r\n";
    let (_, recording) = intercept(address, &anonymous, request, 0).await;
    assert!(!String::from_utf8_lossy(&recording).contains("the-counter"));
    tell(address, None, &recording).await;
    assert_eq!(ask(address, Some(&anonymous), request).await.unwrap(), ":2\r\n");
    // More than the buffers of TLS and of the sockets hold.
    let (raw, large) = (client(&server, anonymous).await.raw(), vec![7; 8 << 20]);
    raw.put("large", large.clone()).await.unwrap();
    assert!(raw.get("large").await.unwrap().unwrap() == large);
}

#[tokio::test]
async fn only_the_store_itself_can_send_its_messages() {
    let (authority, _folder) = authority();
    let mut cluster = cluster(&authority, 1, &["--tls-plain-status"]);
    let address = cluster.stores[&1].field("peer").to_owned();
    let [two, three] = [2, 3].map(|id| tls(&authority, &store(id)));
    let [client, scheduler] = [Role::Client, Role::Scheduler]
        .map(|role| tls(&authority, &Subject::local(role, role.name())));
    for (tls, greets_as, told) in [
        (None, 2, "TLS only"),
        (Some(&client), 2, "has the role client, not store"),
        (Some(&scheduler), 2, "has the role scheduler, not store"),
        (Some(&three), 2, "is for number 3, not 2"),
        (Some(&three), 3, "tinykv-server"),
    ] {
        let answer = tell(&address, tls, &fatal_heartbeat(greets_as, 666)).await;
        assert!(String::from_utf8_lossy(&answer).contains(told), "not {told}");
    }
    tell(&address, Some(&two), &fatal_heartbeat(2, 1000)).await;
    let (_, complaint) = cluster.stores.remove(&1).unwrap().wait();
    assert!(complaint.contains("entries up to 1000 were"), "a forgery came first: {complaint}");
    let log = std::fs::read_to_string(cluster.log_file(1)).unwrap();
    assert!(log.contains("is for number 3, not 2"), "{log}");
}

#[tokio::test]
async fn all_keys_of_a_cluster_are_rotated_under_load() {
    let (authority, _folder) = authority();
    let cluster = cluster(&authority, 3, &["--request-timeout=1m", "--raft-election-ticks=30"]);
    let anonymous = Tls::open(authority.trust()).unwrap();
    let raw = client(&cluster.stores[&1], anonymous.clone()).await.raw();
    let mut wait = Wait::new("a write succeeds");
    while raw.put("key", "value").await.is_err() {
        wait.pause();
    }
    for (id, new) in [1, 2, 3].map(|id| (id, tls(&authority, &store(id)).certificate())) {
        let address = cluster.stores[&id].field("resp");
        let mut wait = Wait::new("the new certificate is used");
        loop {
            // Each read needs a majority. A write might be undetermined by an election on a busy machine.
            assert_eq!(raw.get("key").await.unwrap().unwrap(), "value");
            if Stream::connect(address, Some(&anonymous)).await.unwrap().certificate()
                == new.as_ref()
            {
                break;
            }
            wait.pause();
        }
    }
}

#[tokio::test]
async fn only_a_store_registers_with_the_scheduler() {
    let (authority, folder) = authority();
    let (path, subject) =
        (|name| folder.path().join(name), |role: Role| Subject::local(role, role.name()));
    let scheduler = Program::spawn(
        scheduler_command(&path("pd"), &[]).args(flags(&authority, &subject(Role::Scheduler))),
    );
    let join = format!("--scheduler={}", scheduler.field("native"));
    let honest = Program::spawn(
        command(&path("data"), &[&join]).args(flags(&authority, &subject(Role::Store))),
    );
    let anonymous = Tls::open(authority.trust()).unwrap();
    let txn = client(&honest, anonymous.clone()).await.begin().await.unwrap();
    assert_eq!(txn.get("key").await.unwrap(), None);
    let addresses =
        Addresses { peer: "192.0.2.1:1".into(), native: None, resp: None, status: None };
    let (store_one, labels) = (proto::peer::StoreId(1), Default::default());
    let forged = Registration { cluster: 0, store: store_one, nonce: 1, addresses, labels };
    for (tls, reason) in [
        (anonymous, "a store needs a certificate"),
        (tls(&authority, &subject(Role::Sql)), "has the role sql, not store"),
        (tls(&authority, &store(2)), "is for number 2, not 1"),
        (tls(&authority, &store(1)), "not for 192.0.2.1:1"),
    ] {
        let answer =
            client(&scheduler, tls).await.scheduler(Request::Register(forged.clone())).await;
        let error = answer.unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn a_server_with_unusable_certificates_does_not_start() {
    let (authority, folder) = authority();
    let [cert, key, ca, _] = flags(&authority, &store(1));
    let [other_cert, other_key, ..] = flags(&authority, &Subject::local(Role::Client, "client"));
    let cases: [(&[&str], &str); 6] = [
        (&[&ca], "--tls-cert and --tls-key are needed"),
        (&[&cert], "needed together"),
        (&[&cert, "--tls-key=missing"], "missing: No such file"),
        (&[&cert, &other_key], "not the key of the certificate"),
        (&[&cert, &key, "--tls-auth-clients"], "--tls-ca is needed"),
        (&[&other_cert, &other_key], "has the role client, not store"),
    ];
    for (flags, reason) in cases {
        let line = complaint(&folder.path().join("data"), flags);
        assert!(line.contains(reason), "{line}");
    }
}

#[test]
fn the_security_section_of_tikv_is_obeyed_or_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("tikv.toml");
    let flag = format!("--config={}", file.display());
    std::fs::write(&file, "[security]\nca-path = 'a'\ncert-path = 'b'\nkey-path = 'c'").unwrap();
    let tls = crate::support::start::config(&[&flag]).tls;
    assert!(tls.tls_auth_clients && [tls.tls_ca, tls.tls_cert, tls.tls_key] == ["a", "b", "c"]);
    std::fs::write(&file, "[security]\ncert-allowed-cn = ['tidb']").unwrap();
    assert!(complaint(folder.path(), &[&flag]).contains("this protection is not supported"));
}
