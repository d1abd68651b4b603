//! Handshakes, and files that change under open connections.

use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, SystemTime};
use std::{fs, io};

use tinykv_net::Stream;
use tinykv_net::tls::{Accept, Authority, Role, Subject, Tls, TlsFiles};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::support::Pki;

/// Returns the client's and the server's end of a connection, or the error of the side that refuses.
async fn connect(client: &Tls, server: &Tls) -> io::Result<(Stream, Stream)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    let connect = async {
        let mut stream = Stream::connect(&address, Some(client)).await?;
        // Ends the connection as soon as the server has refused.
        Ok::<_, io::Error>(stream.read_u8().await.map(|_| stream))
    };
    let accept = async {
        let terms = Accept { requires_certificate: true, protocols: &[] };
        let mut stream = Stream::accept(listener.accept().await?.0, server, terms).await?;
        stream.write_u8(0).await?;
        stream.flush().await.map(|()| stream)
    };
    let (client, server) = tokio::join!(connect, accept);
    let (client, server) = (client?, server?);
    Ok((client?, server))
}

async fn pass(from: &mut Stream, to: &mut Stream) -> io::Result<u8> {
    from.write_u8(7).await?;
    from.flush().await?;
    to.read_u8().await
}

#[track_caller]
fn assert_fails<T>(result: Result<T, impl ToString>, reason: &str) {
    let error = result.err().map(|error| error.to_string());
    assert!(error.as_ref().is_some_and(|it| it.contains(reason)), "{error:?}, not {reason}");
}

#[tokio::test]
async fn each_side_refuses_a_bad_certificate_and_says_why() {
    let (pki, other) = (Pki::new(), Pki::new());
    let (good, subject) = (pki.node(1), |name| Subject::local(Role::Node, name));
    let expires = SystemTime::now() - Duration::from_hours(1);
    let expired = pki.tls(&Subject { expires, ..subject("expired") });
    let TlsFiles { certificate, key, .. } = other.authority.issue(&subject("foreign")).unwrap();
    let foreign = Tls::open(TlsFiles { certificate, key, ..pki.authority.trust() }).unwrap();
    for (bad, reason) in [(expired, "has expired"), (foreign, "not from a trusted authority")] {
        assert_fails(connect(&good, &bad).await, reason);
        assert_fails(connect(&bad, &good).await, reason);
    }
    let elsewhere = pki.tls(&Subject { hosts: vec!["example.com".into()], ..subject("elsewhere") });
    assert_fails(connect(&good, &elsewhere).await, "not valid for name");
    let client = pki.tls(&Subject { role: Role::Client, ..subject("client") });
    assert_fails(connect(&good, &client).await, "server authentication");
    let anonymous = Tls::open(pki.authority.trust()).unwrap();
    assert_fails(connect(&anonymous, &good).await, "has no certificate");
}

#[tokio::test]
async fn a_key_is_rotated_under_an_open_connection_and_half_a_rotation_is_ignored() {
    let pki = Pki::new();
    let (client, server) = (pki.node(1), pki.node(2));
    let (mut near, mut far) = connect(&client, &server).await.unwrap();
    let (old, new) = (server.certificate(), pki.node(3).certificate());
    let rename = |from, to| fs::rename(pki.folder.path().join(from), pki.folder.path().join(to));
    rename("3.key", "2.key").unwrap();
    assert_fails(server.reload(), "2.key: this is not the key of the certificate");
    assert_eq!(connect(&client, &server).await.unwrap().0.certificate(), old.as_ref());
    rename("3.pem", "2.pem").unwrap();
    server.reload().unwrap();
    assert_eq!(connect(&client, &server).await.unwrap().0.certificate(), new.as_ref());
    assert_eq!(pass(&mut near, &mut far).await.unwrap(), 7);
}

#[tokio::test]
async fn a_revocation_ends_open_connections_and_refuses_new_ones() {
    let pki = Pki::new();
    let [one, two, three, four] = [1, 2, 3, 4].map(|id| pki.node(id));
    let mut as_client = connect(&two, &one).await.unwrap();
    let mut as_server = connect(&one, &three).await.unwrap();
    let mut innocent = connect(&four, &one).await.unwrap();
    for revoked in [&two, &three, &three] {
        pki.authority.revoke(&revoked.certificate().unwrap()).unwrap();
    }
    one.reload().unwrap();
    assert_fails(pass(&mut as_client.0, &mut as_client.1).await, "is revoked");
    assert_fails(pass(&mut as_server.1, &mut as_server.0).await, "is revoked");
    assert_fails(connect(&two, &one).await, "is revoked");
    assert_fails(connect(&one, &three).await, "is revoked");
    assert_eq!(pass(&mut innocent.0, &mut innocent.1).await.unwrap(), 7);
}

#[tokio::test]
async fn two_authorities_are_trusted_while_one_replaces_the_other() {
    let pkis = [Pki::new(), Pki::new()];
    let [old, new] = pkis.each_ref().map(|pki| pki.node(1));
    let files = pkis.each_ref().map(|pki| pki.authority.trust().authority.unwrap());
    let both = files.each_ref().map(|file| fs::read(file).unwrap()).concat();
    files.iter().for_each(|file| fs::write(file, &both).unwrap());
    old.reload().and(new.reload()).unwrap();
    connect(&old, &new).await.unwrap();
}

#[test]
fn an_authority_guards_its_files() {
    let Pki { authority, folder } = Pki::new();
    for name in ["ca", "../out", ""] {
        assert_fails(authority.issue(&Subject::local(Role::Node, name)), "a name has");
    }
    assert_fails(authority.revoke(&Pki::new().node(1).certificate().unwrap()), "has not issued");
    drop(authority);
    assert_fails(Authority::create(folder.path()), "there is an authority already");
    Authority::open(folder.path()).unwrap().issue(&Subject::local(Role::Client, "ann")).unwrap();
    for key in ["ca.key", "ann.key"] {
        assert_eq!(fs::metadata(folder.path().join(key)).unwrap().permissions().mode() & 0o77, 0);
    }
}
