//! Messages per second from one node to another with each kind of protection, beside bare TCP: `make bench-net`.

#![expect(clippy::print_stdout, reason = "it is a program")]

use std::net::TcpListener;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tinykv_net::tls::{Authority, Role, Subject, Tls};
use tinykv_net::{
    Cipher, Message, Node, Options, Router, Scheme, SharedKey, Signatures, SigningKey, VerifyingKey,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The size is that of salticidae's benchmark.
const PAYLOAD: &[u8] = &[7; 256];

/// Time for which each variant sends.
const DURATION: Duration = Duration::from_secs(2);

#[derive(Serialize, Deserialize)]
struct Data(Bytes);

impl Message for Data {
    const OPCODE: u16 = 1;
}

// Sender and receiver share a thread, so that the rate reflects the work of both.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let bare = tcp(64 << 10).await?;
    println!("{:32} {:>12} {:>9}", "256 bytes each, one thread", "messages/s", "ratio");
    let row = |name: &str, rate: f64| println!("{name:32} {rate:12.0} {:9.3}", rate / bare);
    row("bare TCP, buffered", bare);
    row("bare TCP, a write each", tcp(0).await?);
    row("nodes", nodes(|_| {}).await?);
    let folder = tempfile::tempdir()?;
    let files = Authority::create(folder.path())?.issue(&Subject::local(Role::Node, "node"))?;
    let tls = Tls::open(files)?;
    row("nodes, TLS", nodes(|it| it.tls = Some(tls.clone())).await?);
    for cipher in [Cipher::Aes256Gcm, Cipher::ChaCha20Poly1305] {
        let keys = vec![SharedKey::new(cipher, rand::random())?];
        let rate = nodes(|it| it.keyring.encryption = Some([(3 - it.id, keys.clone())].into()));
        row(&format!("nodes, {cipher:?} each"), rate.await?);
    }
    for scheme in [Scheme::Ed25519, Scheme::EcdsaP256] {
        let own = SigningKey::generate(scheme)?;
        let keys = vec![VerifyingKey::from_bytes(&own.public_bytes())?];
        let signatures = Signatures { own, trusted: [(1, keys.clone()), (2, keys)].into() };
        let rate = nodes(|it| it.keyring.signatures = Some(signatures.clone()));
        row(&format!("nodes, {scheme:?} each"), rate.await?);
    }
    Ok(())
}

/// Measures payloads on a socket, without frames, checksums or decoding.
async fn tcp(buffer_bytes: usize) -> Result<f64> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let socket = tinykv_net::Stream::connect(&listener.local_addr()?.to_string(), None).await?;
    let mut writer = BufWriter::with_capacity(buffer_bytes, socket);
    let mut reader = BufReader::with_capacity(64 << 10, listener.accept().await?.0);
    let received = tokio::spawn(async move {
        let mut count = 0_u64;
        while reader.read_exact(&mut [0; PAYLOAD.len()]).await.is_ok() {
            count += 1;
        }
        count
    });
    let start = Instant::now();
    while start.elapsed() < DURATION {
        writer.write_all(PAYLOAD).await?;
    }
    writer.shutdown().await?;
    Ok(received.await? as f64 / start.elapsed().as_secs_f64())
}

/// Measures messages until their handler has run.
async fn nodes(protect: impl Fn(&mut Options)) -> Result<f64> {
    let (one, two) = (TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?);
    let members = [(1, one.local_addr()?.to_string()), (2, two.local_addr()?.to_string())];
    let start = |id, listener| {
        let mut options = Options { down_ticks: 600, ..Options::new(id, members.clone().into()) };
        protect(&mut options);
        let router = Router::default().on(|count: &mut u64, _, _, _: Data| *count += 1);
        Node::start(listener, options, 0, router)
    };
    let (sender, receiver) = (start(1, one)?, start(2, two)?);
    sender.until(|_, context| context.is_up(2)).await;
    let (start, mut sent) = (Instant::now(), 0);
    while start.elapsed() < DURATION {
        sender.send(2, &Data(PAYLOAD.into())).await?;
        sent += 1;
    }
    receiver.until(|count, _| *count == sent).await;
    Ok(sent as f64 / start.elapsed().as_secs_f64())
}
