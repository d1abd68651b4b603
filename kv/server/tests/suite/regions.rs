//! A cluster whose keys are split into regions, each with a leader of its own: clients of any store
//! notice nothing.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use bytes::{Bytes, BytesMut};
use proto::admin::{Request as Admin, Response as AdminResponse};
use proto::frame::FrameDecoder;
use proto::raw::{Request as Raw, Response as Answer};
use proto::refusal::Refusal;
use proto::region::{Located, NamedRegion, RegionLeader};
use proto::{Error, InRegion, Message, Request, Response};
use testkit::{Wait, wait_for, wait_until};

use crate::support::cluster::Cluster;
use crate::support::resp::Resp;
use crate::support::{program, resp};

/// Four regions. Requests wait for a leader longer than a slow machine needs for some elections,
/// which should not happen by themselves.
const FLAGS: [&str; 3] =
    ["--split-keys=d,m,t", "--request-timeout=60s", "--raft-election-ticks=40"];

/// A connection of the native protocol.
pub(crate) struct Native {
    pub(crate) socket: TcpStream,
    input: BytesMut,
}

impl Native {
    pub(crate) fn connect(cluster: &Cluster, store: u64) -> Native {
        let address: SocketAddr = cluster.stores[&store].field("native").parse().unwrap();
        Native { socket: TcpStream::connect(address).unwrap(), input: BytesMut::new() }
    }

    pub(crate) fn call(&mut self, request: Request) -> Result<Response, Error> {
        let mut out = BytesMut::new();
        Message::Request(request).encode(7, 1 << 30, &mut out).unwrap();
        self.socket.write_all(&out).unwrap();
        loop {
            if let Some(frame) = FrameDecoder::default().decode(&mut self.input).unwrap() {
                return match Message::decode(&frame).unwrap() {
                    Message::Response(response) => Ok(response),
                    Message::Error(error) => Err(error),
                    other => panic!("{other:?} is no answer"),
                };
            }
            let mut chunk = [0; 16 << 10];
            let bytes = self.socket.read(&mut chunk).unwrap();
            assert!(bytes > 0, "the store closed the connection");
            self.input.extend_from_slice(&chunk[..bytes]);
        }
    }

    fn raw(&mut self, request: Raw) -> Result<Answer, Error> {
        match self.call(Request::Raw(request))? {
            Response::Raw(answer) => Ok(answer),
            _ => panic!("that is no answer"),
        }
    }

    fn admin(&mut self, request: Admin) -> AdminResponse {
        match self.call(Request::Admin(request)) {
            Ok(Response::Admin(answer)) => answer,
            other => panic!("{other:?} is no answer"),
        }
    }

    /// Executes a request that names its region.
    fn named(&mut self, region: NamedRegion, request: Raw) -> Result<Answer, Error> {
        match self.call(Request::InRegion(InRegion { region, request }))? {
            Response::Raw(answer) => Ok(answer),
            _ => panic!("that is no answer"),
        }
    }

    fn refusal(&mut self, region: NamedRegion, request: Raw) -> Refusal {
        let error = self.named(region, request).expect_err("it is refused");
        Refusal::of_error(&error).unwrap_or_else(|| panic!("{error:?} is no refusal of a region"))
    }

    /// Locates a key, once the store is connected to the leader of its region.
    fn locate(&mut self, key: &str) -> Located {
        wait_for("the leader's address", || match self.admin(Admin::Locate { key: b(key) }) {
            AdminResponse::Located(located) => {
                located.leader.as_ref()?.address.is_some().then_some(located)
            }
            other => panic!("{other:?} is no place"),
        })
    }

    /// Returns the leader of each region, as the store knows it.
    fn leaders(&mut self) -> Vec<Option<u64>> {
        match self.admin(Admin::Regions) {
            AdminResponse::Regions(regions) => regions.iter().map(|it| it.leader_store).collect(),
            other => panic!("{other:?} is no list of regions"),
        }
    }
}

fn b(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

/// Has the regions led by stores 1, 2, 3 and 1, and waits until all know.
fn spread(cluster: &Cluster) {
    for (region, store) in [(1, 1), (2, 2), (3, 3), (4, 1)] {
        let mut asked = false;
        let mut wait = Wait::new("all stores know the new leader");
        while cluster
            .stores
            .keys()
            .any(|id| Native::connect(cluster, *id).leaders()[region as usize - 1] != Some(store))
        {
            let leader = Native::connect(cluster, 1).leaders()[region as usize - 1];
            if let Some(leader) = leader.filter(|leader| *leader != store && !asked) {
                let request = Admin::TransferLeader { region, store };
                // One that loses it meanwhile is asked again.
                asked = Native::connect(cluster, leader).call(Request::Admin(request)).is_ok();
            }
            wait.pause();
        }
    }
}

#[test]
fn keys_lists_each_match_once_over_several_pages() {
    let cluster = Cluster::start(3, &FLAGS);
    spread(&cluster);
    let mut client = cluster.client(1);
    // Together they fill two pages, which end within regions.
    let name = |at: usize| format!("{}{at:03}{}", ["a", "m", "z"][at / 50], "-".repeat(60_000));
    for database in [0, 3] {
        assert_eq!(client.run(&format!("SELECT {database}")), "OK");
        (0..150).for_each(|at| assert_eq!(client.run(&format!("SET {} v", name(at))), "OK"));
        for (pattern, step) in [("*", 1), ("???0*", 10)] {
            let names: Vec<_> =
                (0..150).step_by(step).map(|at| format!("{:?}", name(at))).collect();
            let listed = client.run(&format!("KEYS {pattern}"));
            assert!(listed == format!("[{}]", names.join(", ")), "{}", listed.replace('-', ""));
        }
    }
}

#[test]
fn clients_of_any_store_use_keys_of_all_regions() {
    let cluster = Cluster::start(3, &FLAGS);
    spread(&cluster);
    let mut clients: Vec<Resp> = (1..=3).map(|id| cluster.client(id)).collect();
    for (at, key) in ["a", "d", "lll", "m", "tz", "z"].into_iter().enumerate() {
        assert_eq!(clients[at % 3].run(&format!("SET {key} {at}")), "OK");
        for client in &mut clients {
            assert_eq!(client.run(&format!("GET {key}")), format!("\"{at}\""));
        }
    }
    for client in &mut clients {
        assert_eq!(
            client.run("MGET z absent a m z d"),
            "[\"5\", (nil), \"0\", \"3\", \"5\", \"1\"]"
        );
        assert_eq!(client.run("EXISTS a d z z absent"), "4");
        assert_eq!(client.run("KEYS *"), "[\"a\", \"d\", \"lll\", \"m\", \"tz\", \"z\"]");
        let size = client.run("DBSIZE");
        assert!(size == "6" || !program::counts_keys(), "{size}");
        assert_eq!(client.run("MSET a 0 aa 1 b 2"), "OK", "all in one region");
        assert_eq!(client.run("DEL aa b"), "2");
        assert_eq!(client.run("MSET a 7 z 8"), "OK");
        assert_eq!(client.run("MSETNX x 0 z 1"), "0");
        assert_eq!(client.run("MSETNX x 0 e 1"), "1");
        assert_eq!(client.run("MGET a z x e"), "[\"7\", \"8\", \"0\", \"1\"]");
        assert_eq!(client.run("RENAME x e"), "OK");
        assert_eq!(client.run("MGET x e"), "[(nil), \"0\"]");
        for (command, answer) in [
            ("WATCH a z", "OK"),
            ("MULTI", "OK"),
            ("INCR a", "QUEUED"),
            ("GETDEL e", "QUEUED"),
            ("MGET a z", "QUEUED"),
            ("EXEC", "[8, \"0\", [\"8\", \"8\"]]"),
            ("WATCH a z", "OK"),
            ("SET z 9", "OK"),
            ("MULTI", "OK"),
            ("INCR a", "QUEUED"),
            ("SET z 10", "QUEUED"),
            ("EXEC", "(nil)"),
            ("MGET a z", "[\"8\", \"9\"]"),
        ] {
            assert_eq!(client.run(command), answer, "{command}");
        }
        assert_eq!(client.run("MULTI"), "OK");
        assert_eq!(client.run("KEYS *"), "QUEUED");
        let refused = client.run("EXEC");
        assert!(refused.starts_with("(error) EXECABORT "), "{refused}");
        assert_eq!(client.run("MSET a 0 z 5"), "OK", "as before");
    }
    assert_eq!(clients[1].run("DEL a d z absent"), "3");
    assert_eq!(clients[2].run("KEYS *"), "[\"lll\", \"m\", \"tz\"]");
    assert_eq!(clients[2].run("FLUSHALL"), "OK");
    assert_eq!(clients[0].run("KEYS *"), "[]");
}

#[test]
fn a_pipeline_over_several_regions_is_answered_in_order() {
    let cluster = Cluster::start(3, &FLAGS);
    spread(&cluster);
    for id in 1..=3 {
        let mut client = cluster.client(id);
        let mut bytes = Vec::new();
        let mut expected = Vec::new();
        for round in 0..20 {
            for key in ["a", "e", "n", "u"] {
                let value = format!("{key}{round}");
                bytes.extend(resp::encode(&[b"SET", key.as_bytes(), value.as_bytes()]));
                bytes.extend(resp::encode(&[b"GET", key.as_bytes()]));
                expected.push("OK".to_owned());
                expected.push(format!("\"{value}\""));
            }
            bytes.extend(resp::encode(&[b"MGET", b"u", b"a"]));
            expected.push(format!("[\"u{round}\", \"a{round}\"]"));
            bytes.extend(resp::encode(&[b"MSET", b"a", b"x", b"u", b"x"]));
            expected.push("OK".to_owned());
            bytes.extend(resp::encode(&[b"DEL", b"a", b"u", b"absent"]));
            expected.push("2".to_owned());
        }
        client.send_raw(&bytes);
        for (at, expected) in expected.iter().enumerate() {
            let answer = resp::show(&client.receive().unwrap());
            assert_eq!(answer, *expected, "{at}");
        }
    }
}

#[test]
fn scans_go_on_over_the_borders_of_regions() {
    let cluster = Cluster::start(3, &FLAGS);
    spread(&cluster);
    let keys: BTreeSet<String> =
        ('a'..='z').flat_map(|c| (0..4).map(move |n| format!("{c}{n}"))).collect();
    let mut client = cluster.client(2);
    for key in &keys {
        assert_eq!(client.run(&format!("SET {key} {key}")), "OK");
    }
    for id in 1..=3 {
        let mut client = cluster.client(id);
        for count in [1, 7, 1000] {
            let (mut cursor, mut found) = ("0".to_owned(), Vec::new());
            loop {
                client.send(&[b"SCAN", cursor.as_bytes(), b"COUNT", count.to_string().as_bytes()]);
                let text = resp::show(&client.receive().unwrap()).replace(['[', ']', '"', ' '], "");
                let mut words = text.split(',').map(str::to_owned);
                cursor = words.next().unwrap();
                found.extend(words.filter(|word| !word.is_empty()));
                if cursor == "0" {
                    break;
                }
            }
            assert!(found.iter().eq(&keys), "COUNT {count}: {found:?}");
        }
        let mut native = Native::connect(&cluster, id);
        let all: Vec<&String> = keys.iter().collect();
        for (limit, reverse) in [(1, false), (30, false), (1000, false), (30, true), (1000, true)] {
            let request = Raw::Scan {
                cf: "default".into(),
                start: b("b"),
                end: Some(b("y")),
                limit,
                reverse,
                keys_only: true,
            };
            let Ok(Answer::Pairs(pairs)) = native.raw(request) else { panic!("no pairs") };
            let inside = all.iter().filter(|key| ("b".."y").contains(&key.as_str()));
            let mut expected: Vec<&str> = inside.map(|key| key.as_str()).collect();
            if reverse {
                expected.reverse();
            }
            expected.truncate(limit as usize);
            let found: Vec<&str> =
                pairs.iter().map(|(key, _)| std::str::from_utf8(key).unwrap()).collect();
            assert_eq!(found, expected, "limit {limit}, reverse {reverse}");
        }
    }
}

#[test]
fn native_clients_use_keys_of_several_regions_at_once() {
    let cluster = Cluster::start(3, &FLAGS);
    spread(&cluster);
    for id in 1..=3 {
        let mut native = Native::connect(&cluster, id);
        let put = |keys: &[&str]| Raw::BatchPut {
            cf: "default".into(),
            pairs: keys.iter().map(|key| (b(key), b("v"))).collect(),
            ttl_ms: None,
        };
        assert_eq!(native.raw(put(&["a", "b"])), Ok(Answer::Done));
        assert_eq!(native.raw(put(&["a", "e", "n", "z"])), Ok(Answer::Done));
        let keys = ["a", "e", "x", "z"].map(b).to_vec();
        let get = Raw::BatchGet { cf: "default".into(), keys: keys.clone() };
        let value = Some(b("v"));
        let expected = vec![value.clone(), value.clone(), None, value];
        assert_eq!(native.raw(get), Ok(Answer::Values(expected)));
        let delete = Raw::BatchDelete { cf: "default".into(), keys };
        assert_eq!(native.raw(delete), Ok(Answer::Deleted(3)));
        let range = Raw::DeleteRange { cf: "default".into(), start: b("b"), end: Some(b("y")) };
        assert_eq!(native.raw(range), Ok(Answer::Done));
        let left = Raw::Scan {
            cf: "default".into(),
            start: Bytes::new(),
            end: None,
            limit: 10,
            reverse: false,
            keys_only: true,
        };
        assert_eq!(native.raw(left), Ok(Answer::Pairs(Vec::new())));
    }
}

fn put(key: &str, value: &str) -> Raw {
    Raw::Put { cf: "default".into(), key: b(key), value: b(value), ttl_ms: None }
}

fn get(key: &str) -> Raw {
    Raw::Get { cf: "default".into(), key: b(key) }
}

fn scan(start: &str, end: Option<&str>, reverse: bool) -> Raw {
    Raw::Scan {
        cf: "default".into(),
        start: b(start),
        end: end.map(b),
        limit: 10,
        reverse,
        keys_only: false,
    }
}

/// Requests with a key, or a bound of their range, outside of the region from `d` to before `m`.
fn outside() -> Vec<(Raw, &'static str)> {
    let cf = || "default".to_owned();
    let pairs = ["e", "z"].map(|key| (b(key), b("v"))).to_vec();
    vec![
        (get("a"), "a"),
        (get("m"), "m"),
        (put("z", "v"), "z"),
        (Raw::BatchGet { cf: cf(), keys: vec![b("e"), b("n")] }, "n"),
        (Raw::BatchPut { cf: cf(), pairs, ttl_ms: None }, "z"),
        (Raw::BatchDelete { cf: cf(), keys: vec![b("c"), b("e")] }, "c"),
        (Raw::DeleteRange { cf: cf(), start: b("c"), end: Some(b("e")) }, "c"),
        (Raw::DeleteRange { cf: cf(), start: b("e"), end: None }, "m"),
        (scan("a", Some("f"), false), "a"),
        (scan("e", None, true), "m"),
    ]
}

#[test]
fn any_store_locates_a_key() {
    let cluster = Cluster::start(3, &FLAGS);
    spread(&cluster);
    for id in 1..=3 {
        let mut native = Native::connect(&cluster, id);
        for (key, region, bounds, store) in [
            ("", 1, ("", Some("d")), 1),
            ("a", 1, ("", Some("d")), 1),
            ("d", 2, ("d", Some("m")), 2),
            ("lz", 2, ("d", Some("m")), 2),
            ("m", 3, ("m", Some("t")), 3),
            ("zz", 4, ("t", None), 1),
        ] {
            let Located { region: range, leader } = native.locate(key);
            assert_eq!((range.id, range.peers.len()), (region, 3), "{key}");
            assert_eq!((range.start.clone(), range.end.clone()), (b(bounds.0), bounds.1.map(b)));
            assert!(range.contains(key.as_bytes()));
            let address = Some(cluster.stores[&store].field("native").to_owned());
            assert_eq!(leader, Some(RegionLeader { store, address }), "store {id}, key {key}");
        }
    }
}

#[test]
fn a_client_that_names_a_region_is_told_what_is_wrong() {
    let cluster = Cluster::start(3, &FLAGS);
    spread(&cluster);
    let (mut follower, mut leader) = (Native::connect(&cluster, 1), Native::connect(&cluster, 2));
    let range = follower.locate("e").region;
    let named = range.named();
    // Not the leader: whoever it names executes the request.
    for request in [get("e"), put("e", "v"), scan("d", Some("m"), false)] {
        let address = Some(cluster.stores[&2].field("native").to_owned());
        let at = Some(RegionLeader { store: 2, address });
        let refusal = follower.refusal(named, request.clone());
        assert_eq!(refusal, Refusal::NotLeader { region: 2, leader: at });
        assert!(leader.named(named, request).is_ok());
    }
    // Other members are nothing to a request, another range is.
    let mut newer = named;
    newer.epoch.conf_ver += 1;
    assert_eq!(leader.named(newer, get("e")), Ok(Answer::Value(Some(b("v")))));
    for version in [0, named.epoch.version + 1] {
        let mut old = named;
        old.epoch.version = version;
        for request in [get("e"), put("e", "w"), scan("d", Some("m"), true)] {
            let refusal = leader.refusal(old, request);
            assert_eq!(refusal, Refusal::EpochNotMatch { current: vec![range.clone()] });
        }
    }
    // A region that is nowhere.
    for request in [get("e"), put("e", "w"), scan("d", Some("m"), false)] {
        let refusal = leader.refusal(NamedRegion { id: 9, ..named }, request);
        assert_eq!(refusal, Refusal::RegionNotFound { region: 9 });
    }
    // Keys of other regions, though this store leads theirs or knows who does.
    for (request, key) in outside() {
        let refusal = leader.refusal(named, request.clone());
        let expected = Refusal::KeyNotInRegion { key: b(key), region: range.clone() };
        assert_eq!(refusal, expected, "{request:?}");
    }
    // The refused requests changed nothing.
    for id in 1..=3 {
        let mut native = Native::connect(&cluster, id);
        assert_eq!(native.raw(get("e")), Ok(Answer::Value(Some(b("v")))));
        assert_eq!(native.raw(get("z")), Ok(Answer::Value(None)));
    }
}

#[test]
fn a_client_that_names_regions_uses_all_of_them() {
    let cluster = Cluster::start(3, &FLAGS);
    spread(&cluster);
    let mut any = Native::connect(&cluster, 3);
    let keys = ["a", "d", "lz", "m", "z"];
    for key in keys {
        let located = any.locate(key);
        let store = located.leader.expect("it is known").store;
        let mut native = Native::connect(&cluster, store);
        let named = located.region.named();
        assert_eq!(native.named(named, put(key, key)), Ok(Answer::Done));
        assert_eq!(native.named(named, get(key)), Ok(Answer::Value(Some(b(key)))));
        let end = located.region.end.as_ref().map(|end| std::str::from_utf8(end).unwrap());
        let start = std::str::from_utf8(&located.region.start).unwrap();
        for reverse in [false, true] {
            let found = native.named(named, scan(start, end, reverse));
            let Ok(Answer::Pairs(pairs)) = found else { panic!("{found:?}") };
            assert!(pairs.iter().all(|(key, _)| located.region.contains(key)));
            assert!(pairs.contains(&(b(key), b(key))));
        }
    }
    let all = any.raw(scan("", None, false));
    let pairs = keys.map(|key| (b(key), b(key))).to_vec();
    assert_eq!(all, Ok(Answer::Pairs(pairs)));
}

#[test]
fn regions_whose_leader_dies_get_another_one_and_the_rest_go_on() {
    let mut cluster = Cluster::start(3, &FLAGS);
    spread(&cluster);
    let mut client = cluster.client(1);
    assert_eq!(client.run("SET n old"), "OK", "store 3 leads its region");
    cluster.kill(3);
    // One of the requests on their way has no known outcome.
    wait_until("a write succeeds", || client.run("SET n new") == "OK");
    assert_eq!(client.run("SET a 1"), "OK");
    let mut other = cluster.client(2);
    assert_eq!(other.run("MGET a n"), "[\"1\", \"new\"]");
    cluster.start_store(3);
    let mut back = cluster.client(3);
    assert_eq!(back.run("MGET a e n z"), "[\"1\", (nil), \"new\", (nil)]");
    assert_eq!(back.run("KEYS *"), "[\"a\", \"n\"]");
}

#[test]
fn keys_expire_in_all_regions() {
    let cluster = Cluster::start(3, &FLAGS);
    spread(&cluster);
    let mut client = cluster.client(1);
    for key in ["a", "e", "n", "z"] {
        assert_eq!(client.run(&format!("SET {key} v PX 1")), "OK");
    }
    // Not only hidden, but removed, on every store; where keys are not counted, they are hidden.
    for id in 1..=3 {
        let mut client = cluster.client(id);
        wait_until("no key is counted", || !program::counts_keys() || client.run("DBSIZE") == "0");
        wait_until("the keys have expired", || client.run("EXISTS a e n z") == "0");
    }
}

#[test]
fn stores_that_began_with_other_regions_or_members_are_refused() {
    // Store 2 is not there yet; whoever comes with other regions is told so.
    let three = "--cluster=1=127.0.0.1:0,2=127.0.0.1:1,3=127.0.0.1:1";
    let both = "--cluster=1=127.0.0.1:0,2=127.0.0.1:1";
    // Another list of members makes other majorities, that need not have a store in common.
    let alone = "--cluster=1=127.0.0.1:0";
    for (ones, twos) in [
        ([both, "--split-keys=d"], "e"),
        ([three, "--split-keys=e"], "e"),
        ([alone, "--join=false"], ""),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let flags = [ones[0], "--store-id=1", ones[1]];
        let one = program::Program::start(&folder.path().join("1"), &flags);
        let members = format!("--cluster=1={},2=127.0.0.1:0", one.field("peer"));
        let keys = format!("--split-keys={twos}");
        let flags = [&members[..], "--store-id=2", &keys];
        let mut two = program::command(&folder.path().join("2"), &flags).spawn().unwrap();
        let log = BufReader::new(two.stderr.take().unwrap());
        let mut lines = log.lines().map_while(Result::ok);
        let reason = "compare --cluster and --split-keys";
        let line =
            lines.find(|line| line.contains(reason) || line.contains("connected to a store"));
        two.kill().unwrap();
        two.wait().unwrap();
        assert!(line.unwrap().contains(reason), "store 2 says why it is refused: {ones:?}");
    }
}

#[test]
fn keys_that_split_are_in_order_and_need_a_cluster() {
    let folder = tempfile::tempdir().unwrap();
    for (flags, reason) in [
        (&["--split-keys=b,a", "--cluster=1=127.0.0.1:0", "--store-id=1"][..], "sort the keys"),
        (&["--split-keys=a"], "--split-keys needs --cluster"),
    ] {
        let output = program::command(folder.path(), flags).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && error.contains(reason), "{error}");
    }
}
