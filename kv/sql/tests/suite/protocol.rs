//! The bytes of the protocol. Real drivers are in `tests/interop`.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use sha1::{Digest, Sha1};
use sql::{Instance, Options, Server, Session, Transport};

use crate::cluster::{Event, RUNTIME, Stores, connect, execute, run};
use crate::plan_cache::plans_for;

const OK: &[u8] = &[0, 0, 0, 2, 0, 0, 0];

/// A statement with an integer, a null, a moment and long data as parameters, executed twice.
const PREPARED: [&[u8]; 5] = [
    b"\x16SELECT ? + 1, ?, ?, ?",
    b"\x18\x01\0\0\0\x03\0long",
    b"\x17\x01\0\0\0\0\x01\0\0\0\x02\x01\x01\0\x06\0\x0c\0\xfd\0\xfd\x07\xe8\x07\x02\x1d\x01\x02\x03",
    b"\x17\x01\0\0\0\0\x01\0\0\0\x06\0\x05\x02hi",
    b"\x19\x01\0\0\0",
];

/// A client that has sent everything in advance.
struct Recorded<'a>(&'a [u8], Vec<u8>);

impl Transport for Recorded<'_> {}

impl Read for Recorded<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for Recorded<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A server on a port of its own.
struct Listening {
    address: SocketAddr,
    /// Dropping it stops the server.
    stop: tokio::sync::oneshot::Sender<()>,
    running: tokio::task::JoinHandle<io::Result<()>>,
}

impl Listening {
    fn start(instance: &Arc<Instance>, threads: usize) -> Listening {
        let (stop, stopped) = tokio::sync::oneshot::channel();
        let listener = RUNTIME.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let (address, grace) = (listener.local_addr().unwrap(), Duration::from_secs(3600));
        let server =
            Server { instance: instance.clone(), listener, tls: None, status: None, grace };
        let running = RUNTIME.spawn(server.run_on(threads, async { drop(stopped.await) }));
        Listening { address, stop, running }
    }
}

/// Logs in, and runs commands whose answers are single packets.
fn open(address: SocketAddr, commands: &[&[u8]]) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(&conversation(commands)).unwrap();
    (0..commands.len() + 2)
        .for_each(|_| assert_eq!(error_number(&receive(&mut stream).unwrap()), None));
    stream
}

fn server() -> Arc<Instance> {
    Stores::new(3).server(Options::default(), |_| true)
}

fn frame(payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_le_bytes(), payload].concat()
}

fn receive(stream: &mut impl Read) -> Option<Vec<u8>> {
    let mut header = [0; 4];
    stream.read_exact(&mut header).ok()?;
    let mut payload = vec![0; u32::from_le_bytes(header) as usize & 0xff_ffff];
    stream.read_exact(&mut payload).unwrap();
    Some(payload)
}

fn conversation(commands: &[&[u8]]) -> Vec<u8> {
    let login = [&0x8208_u32.to_le_bytes()[..], &[0; 28], b"root\0\0test\0"].concat();
    [&login[..]].iter().chain(commands).flat_map(|it| frame(it)).collect()
}

/// Returns the payloads that follow the greeting.
fn answers(server: &Arc<Instance>, input: &[u8]) -> Vec<Vec<u8>> {
    let mut client = Recorded(input, Vec::new());
    sql::serve(&mut client, Session::open(server, None).unwrap());
    let mut output = &client.1[..];
    std::iter::from_fn(|| receive(&mut output)).skip(1).collect()
}

fn error_number(payload: &[u8]) -> Option<u16> {
    (payload[0] == 0xff).then(|| u16::from_le_bytes([payload[1], payload[2]]))
}

#[test]
fn prepared_statements_take_and_return_binary_values() {
    let answers = answers(&server(), &conversation(&PREPARED));
    assert_eq!(answers[1], b"\0\x01\0\0\0\x04\0\x04\0\0\0\0");
    assert_eq!(
        answers[18],
        b"\0\x08\xfe\xff\xff\xff\xff\xff\xff\xff\x07\xe8\x07\x02\x1d\x01\x02\x03\x04long"
    );
    assert_eq!(answers[26], b"\0\x18\x06\0\0\0\0\0\0\0\x02hi");
}

#[test]
fn an_infinite_parameter_is_an_error() {
    let execute =
        [b"\x17\x01\0\0\0\0\x01\0\0\0\0\x01\x05\0", &f64::INFINITY.to_le_bytes()[..]].concat();
    let answers = answers(&server(), &conversation(&[b"\x16SELECT ?", &execute]));
    assert_eq!(error_number(answers.last().unwrap()), Some(1690));
}

#[test]
fn bad_commands_get_errors_and_the_connection_goes_on() {
    let commands = [
        &b""[..],
        b"\x63",
        b"\x03",
        b"\x03SELECT 1; SELECT 2",
        b"\x03SELECT ?",
        PREPARED[2],
        b"\x02none",
        b"\x0e",
    ];
    let answers = answers(&server(), &conversation(&commands));
    assert_eq!(
        answers.iter().filter_map(|it| error_number(it)).collect::<Vec<_>>(),
        [1835, 1047, 1065, 1064, 1064, 1243, 1049]
    );
    assert_eq!(answers.last().unwrap(), OK);
}

#[test]
fn a_stranger_cannot_announce_a_large_packet() {
    assert_eq!(error_number(&answers(&server(), b"GET / HTTP/1.1\r\n\r\n")[0]), Some(1153));
}

#[test]
fn a_row_that_fills_a_packet_is_followed_by_an_empty_one() {
    let answers = answers(&server(), &conversation(&[b"\x03SELECT SPACE(16777211)"]));
    assert_eq!(answers[4..].iter().map(Vec::len).collect::<Vec<_>>(), [0xff_ffff, 0, 5]);
}

#[test]
fn no_damaged_or_missing_byte_causes_a_panic() {
    let others =
        [&b"\x04t\0"[..], b"\x1b\0\0", b"\x03SELECT 'a'; BEGIN", b"\x11root\0\0test\0-\0x\0", b""];
    let (server, whole) = (server(), conversation(&[PREPARED, others].concat()));
    assert_eq!(answers(&server, &whole).last().unwrap(), OK);
    for at in 0..whole.len() {
        answers(&server, &whole[..at]);
        for byte in [0, 4, 11, 0xf6, 0xfe, 0xff, whole[at] ^ 1] {
            answers(&server, &[&whole[..at], &[byte], &whole[at + 1..]].concat());
        }
    }
}

#[test]
fn only_the_right_password_for_this_nonce_is_accepted() {
    let mut session = connect(&server());
    execute(&mut session, "CREATE USER app IDENTIFIED BY 'secret'").unwrap();
    for (password, nonce, is_accepted) in
        [("secret", b"this", true), ("Secret", b"this", false), ("secret", b"that", false)]
    {
        let hash = Sha1::digest(password);
        let mask = Sha1::digest([nonce, &Sha1::digest(hash)[..]].concat());
        let response: Vec<u8> = hash.iter().zip(mask).map(|(a, b)| a ^ b).collect();
        assert_eq!(session.log_in("app", b"this", &response).is_ok(), is_accepted);
    }
}

#[test]
fn root_without_a_password_logs_in_from_this_machine_only() {
    let server = server();
    let mut session = connect(&server);
    session.set_peer([192, 0, 2, 1].into());
    assert!(session.log_in("root", &[], &[]).unwrap_err().message.contains("protected mode"));
    server.set_protected_mode(false);
    session.log_in("root", &[], &[]).unwrap();
}

#[test]
fn a_change_of_user_that_fails_changes_nothing() {
    let server = server();
    execute(&mut connect(&server), "CREATE USER app").unwrap();
    // The second packet of the change answers the challenge.
    let commands: [&[u8]; 3] = [b"\x11app\0\0test\0", b"", b"\x03CREATE TABLE by_root (a INT)"];
    let errors: Vec<_> =
        answers(&server, &conversation(&commands)).iter().map(|it| error_number(it)).collect();
    assert_eq!(errors, [None, None, Some(1044), None]);
}

#[test]
fn a_stopping_server_closes_idle_connections_and_lets_transactions_end() {
    let instance = server();
    let Listening { address, stop, running } = Listening::start(&instance, 1);
    let open = |commands: &[&[u8]]| open(address, commands);
    let (mut idle, mut busy) = (
        open(&[b"\x03CREATE TABLE t (a INT)"]),
        open(&[b"\x03BEGIN", b"\x03INSERT INTO t VALUES (1)"]),
    );
    drop(stop);
    assert_eq!(receive(&mut idle), None);
    busy.write_all(&frame(b"\x03COMMIT")).unwrap();
    assert_eq!([receive(&mut busy), receive(&mut busy)], [Some(OK.to_vec()), None]);
    RUNTIME.block_on(running).unwrap().unwrap();
    assert_eq!(run(&mut connect(&instance), "SELECT * FROM t"), "1");
}

#[test]
fn a_session_leaves_a_saturated_thread_with_its_transaction_and_its_prepared_statements() {
    let instance = server();
    let mut observer = connect(&instance);
    execute(&mut observer, "CREATE TABLE t (a INT)").unwrap();
    let Listening { address, stop, running } = Listening::start(&instance, 2);
    // The first and the third connection share a thread.
    let (mut busy, _idle) = (open(address, &[]), open(address, &[]));
    let mut mover = open(address, &[b"\x03BEGIN", b"\x16INSERT INTO t VALUES (1)"]);
    let endless = "\x03WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 999) \
                   SELECT COUNT(*) FROM n a, n b, n c, n d WHERE a.i + b.i + c.i + d.i = 0";
    busy.write_all(&frame(endless.as_bytes())).unwrap();

    let mut inserts = 0;
    testkit::wait_until("a session has moved", || {
        // The ping is in the connection's buffer when the session moves.
        let commands = [frame(b"\x17\x01\0\0\0\0\x01\0\0\0"), frame(b"\x0e")];
        mover.write_all(&commands.concat()).unwrap();
        let mut answers = [0; 22];
        mover.read_exact(&mut answers).unwrap();
        assert_eq!(&answers, b"\x07\0\0\x01\0\x01\0\x03\0\0\0\x07\0\0\x01\0\0\0\x03\0\0\0");
        inserts += 1;
        !run(&mut observer, "SHOW STATUS LIKE 'Tinysql_thread_moves'").ends_with(" 0")
    });
    assert_eq!(run(&mut observer, "SELECT COUNT(*) FROM t"), "0");

    let id =
        run(&mut observer, "SELECT id FROM information_schema.processlist WHERE info LIKE 'WITH%'");
    execute(&mut observer, &format!("KILL {id}")).unwrap();
    drop((observer, stop));
    mover.write_all(&frame(b"\x03COMMIT")).unwrap();
    assert_eq!(receive(&mut mover), Some(OK.to_vec()));
    drop(mover);
    RUNTIME.block_on(running).unwrap().unwrap();
    assert_eq!(run(&mut connect(&instance), "SELECT COUNT(*) FROM t"), inserts.to_string());
}

#[test]
fn a_client_that_leaves_while_it_waits_releases_its_locks() {
    let (instance, listener) = (server(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    drop(TcpStream::connect(listener.local_addr().unwrap()).unwrap());
    let session = Session::open(&instance, Some(Arc::new(listener.accept().unwrap().0))).unwrap();
    let input = conversation(&[b"\x03DO GET_LOCK('own', 0)", b"\x03DO SLEEP(3600)"]);
    let mut recorded = Recorded(&input, Vec::new());
    sql::serve(&mut recorded, session);
    let mut output = &recorded.1[..];
    let last = std::iter::from_fn(|| receive(&mut output)).last().unwrap();
    assert_eq!(error_number(&last), Some(1317));
    assert_eq!(run(&mut connect(&instance), "SELECT IS_FREE_LOCK('own')"), "1");
}

#[test]
fn a_prepared_statement_stays_in_its_database() {
    let server = server();
    let commands: [&[u8]; 6] = [
        b"\x03CREATE TABLE t (a INT)",
        b"\x16INSERT INTO t VALUES (1)",
        b"\x03CREATE DATABASE other",
        b"\x02other",
        b"\x17\x01\0\0\0\0\x01\0\0\0",
        b"\x03CREATE TABLE t (a INT)",
    ];
    assert!(answers(&server, &conversation(&commands)).iter().all(|it| error_number(it).is_none()));
    assert_eq!(
        run(&mut connect(&server), "SELECT a FROM test.t UNION ALL SELECT 2 FROM other.t"),
        "1"
    );
}

#[test]
fn a_visit_that_repeats_an_earlier_one_takes_no_plan_and_only_the_request_for_its_row() {
    let sent = Arc::new(AtomicUsize::new(0));
    let count = sent.clone();
    let server = Stores::new(3).server(Options::default(), move |_| {
        count.fetch_add(1, Relaxed);
        true
    });
    let mut session = connect(&server);
    execute(&mut session, "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (7)").unwrap();
    let visit = conversation(&[
        b"\x16SELECT id FROM t WHERE id = ?",
        b"\x17\x01\0\0\0\0\x01\0\0\0\0\x01\x01\0\x07",
    ]);
    let first = answers(&server, &visit);
    assert_eq!(first[first.len() - 2], b"\0\0\x07\0\0\0");
    let plans = plans_for(&mut session, |_| {
        sent.store(0, Relaxed);
        assert_eq!(answers(&server, &visit), first);
        assert_eq!(sent.load(Relaxed), 1);
    });
    assert_eq!(plans, 0);
}

#[test]
fn a_login_follows_the_accounts_that_another_server_has_just_changed() {
    let stores = Stores::new(3);
    let server = stores.server(Options::default(), |event| matches!(event, Event::Send(_)));
    let (mut admin, mut busy) = (stores.connect(), connect(&server));
    execute(&mut admin, "CREATE TABLE t (id INT PRIMARY KEY)").unwrap();
    for (change, is_admitted) in [
        ("CREATE USER u", true),
        ("ALTER USER u IDENTIFIED BY 'secret'", false),
        ("ALTER USER u IDENTIFIED BY ''", true),
        ("DROP USER u", false),
    ] {
        // This keeps the server's catalog recent.
        execute(&mut busy, "SELECT id FROM t WHERE id = 1").unwrap();
        execute(&mut admin, change).unwrap();
        let login = Session::open(&server, None).unwrap().log_in("u", &[], &[]);
        assert_eq!(login.is_ok(), is_admitted, "{change}");
    }
}

#[test]
fn a_blob_parameter_is_binary() {
    for (ty, length) in [(0xfc, 2), (0xfd, 1)] {
        let execute =
            [&b"\x17\x01\0\0\0\0\x01\0\0\0\0\x01"[..], &[ty, 0, 2], "é".as_bytes()].concat();
        let answers = answers(&server(), &conversation(&[b"\x16SELECT CHAR_LENGTH(?)", &execute]));
        assert_eq!(answers[answers.len() - 2][2], length);
    }
}

#[test]
fn a_column_names_the_character_set_of_its_text() {
    // All of them share one plan.
    let server = server();
    for (charset, id) in [("latin1", 8), ("utf8mb4", 45), ("latin1", 8)] {
        let set = format!("\x03SET character_set_results = {charset}");
        let answers = answers(&server, &conversation(&[set.as_bytes(), b"\x03SELECT 'a'"]));
        assert_eq!(answers[3][answers[3].len() - 12], id);
    }
}

#[test]
fn a_local_file_is_requested_only_from_a_client_that_offers_files() {
    let server = server();
    execute(&mut connect(&server), "CREATE TABLE t (s TEXT)").unwrap();
    let load = b"\x03LOAD DATA LOCAL INFILE 'rows' INTO TABLE t";
    assert_eq!(error_number(&answers(&server, &conversation(&[load]))[1]), Some(3948));

    let mut input = conversation(&[load, b"a\nb", b"c\n", b""]);
    // The lowest byte of the capabilities.
    input[4] |= 0x80;
    let answers = answers(&server, &input);
    assert_eq!((&answers[1][..], &answers[2][..2]), (&b"\xfbrows"[..], &[0, 2][..]));
    assert_eq!(run(&mut connect(&server), "SELECT s FROM t ORDER BY s"), "a\nbc");
}
