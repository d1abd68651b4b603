//! Schema changes that wait for no lease, since their server is the only one that has any.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use proto::Request;
use proto::txn::Write;
use sql::{Instance, Kind, Options, Session};

use crate::cluster::{Event, Stores, connect, execute, on_thread, run};
use crate::schema_change::{assert_consistent, filled};

/// A change of one step.
const CLAIM: &str = "ALTER DATABASE test COLLATE utf8mb4_bin";

type Hook = Box<dyn FnMut(&Request) -> bool + Send>;

/// A server with a function that sees its requests, except those that the function itself causes. It loses a request by
/// returning false.
pub(crate) struct Hooked(pub(crate) Arc<Instance>, Arc<Mutex<Hook>>);

impl Hooked {
    pub(crate) fn start(stores: &Arc<Stores>) -> Hooked {
        let hook = Arc::new(Mutex::new(Box::new(|_: &Request| true) as Hook));
        let called = hook.clone();
        let server = stores.server(Options::default(), move |event| match event {
            Event::Send(request) => {
                on_thread(|| called.try_lock().is_none_or(|mut it| it(request)))
            }
            Event::Wait => false,
        });
        Hooked(server, hook)
    }

    pub(crate) fn set(&self, hook: impl FnMut(&Request) -> bool + Send + 'static) {
        *self.1.lock() = Box::new(hook);
    }
}

/// Returns the number of whole leases that some statements take.
fn leases(stores: &Stores, session: &mut Session, statements: &str) -> u64 {
    let start = stores.now_ms();
    execute(session, statements).expect(statements);
    (stores.now_ms() - start) / 200
}

pub(crate) fn prewrites(request: &Request, prefix: &str) -> bool {
    matches!(request, Request::TxnWrite(Write::Prewrite(it)) if it.primary.starts_with(prefix.as_bytes()))
}

#[test]
fn a_migration_waits_once_and_again_after_another_server_has_worked() {
    let (stores, mut session) = filled(3);
    let idle = stores.server(Options::default(), |_| true);
    let migration = "ALTER TABLE t ADD a INT; UPDATE t SET a = 7; CREATE INDEX a ON t (a)";
    assert_eq!(leases(&stores, &mut session, migration), 1);
    idle.clean_up().unwrap();
    let mut other = connect(&idle);
    assert_eq!(leases(&stores, &mut session, "ALTER TABLE t DROP k"), 0);
    assert_eq!(run(&mut other, "SELECT * FROM t WHERE id = 1"), "1 | 7");
    assert_eq!(leases(&stores, &mut session, "TRUNCATE t"), 1);
    assert_eq!(run(&mut other, "SELECT * FROM t WHERE id = 1"), "(no rows)");
}

#[test]
fn a_server_that_cannot_revoke_a_claim_follows_every_change() {
    let (stores, mut session) = filled(1);
    let server = Hooked::start(&stores);
    server.set(|request| !prewrites(request, "m_"));
    let mut other = connect(&server.0);
    execute(&mut session, CLAIM).unwrap();
    for k in 1..4 {
        let change = format!("TRUNCATE t; INSERT INTO t VALUES (0, {k})");
        assert_eq!(leases(&stores, &mut session, &change), 0);
        assert_eq!(run(&mut other, "SELECT k FROM t WHERE id = 0"), k.to_string());
        execute(&mut other, "INSERT INTO t VALUES (1, 10)").unwrap();
        assert_eq!(run(&mut session, "SELECT SUM(k) FROM t"), (k + 10).to_string());
    }
}

/// The writer is on the claimant's server, or on one whose revocations are lost. It stalls before one of its requests.
#[test]
fn a_stalled_writer_misses_no_index() {
    for (is_claimant, stalls_at) in
        [true, false].into_iter().flat_map(|it| (0..20).map(move |at| (it, at)))
    {
        let (stores, other) = filled(3);
        let server = Hooked::start(&stores);
        let (mut writer, mut requests) = (connect(&server.0), 0..);
        let mut builder = if is_claimant { connect(&server.0) } else { other };
        execute(&mut builder, CLAIM).unwrap();
        server.set(move |request| {
            if requests.next() == Some(stalls_at) {
                execute(&mut builder, "CREATE INDEX k ON t (k)").unwrap();
            }
            !prewrites(request, "m_")
        });
        let context = format!("{is_claimant}, request {stalls_at}");
        assert_eq!(run(&mut writer, "INSERT INTO t VALUES (7, 7)"), "1 affected", "{context}");
        assert_consistent(&mut stores.connect(), &context);
    }
}

#[test]
fn a_commit_that_may_still_arrive_is_outlasted() {
    let (stores, _) = filled(1);
    let (server, is_cut) = (Hooked::start(&stores), Arc::new(AtomicBool::new(false)));
    let (mut session, cut) = (connect(&server.0), is_cut.clone());
    server.set(move |request| !(cut.load(Relaxed) && matches!(request, Request::TxnWrite(_))));
    execute(&mut session, CLAIM).unwrap();
    is_cut.store(true, Relaxed);
    let error = execute(&mut session, "INSERT INTO t VALUES (7, 7)").unwrap_err();
    assert_eq!(error.kind, Kind::Undetermined);
    is_cut.store(false, Relaxed);
    assert_eq!([(); 2].map(|()| leases(&stores, &mut session, CLAIM)), [1, 0]);
}

#[test]
fn a_cluster_that_may_have_older_servers_always_waits() {
    let (stores, mut session) = filled(1);
    let txns = client::Transactions::new(stores.link(|_| true));
    crate::cluster::RUNTIME.block_on(async {
        let mut txn = txns.begin_with(client::TxnOptions::default()).await.unwrap();
        txn.delete("m_object/lessee");
        txn.put("m_version", "100");
        txn.commit().await.unwrap();
    });
    assert_eq!([(); 2].map(|()| leases(&stores, &mut session, CLAIM)), [1, 1]);
}
