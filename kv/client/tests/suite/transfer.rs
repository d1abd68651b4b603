//! `tinykv import` and `tinykv export`.

use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;

use crate::support::memory_server::MemoryServer;
use crate::support::program::{Run, Tinykv};

/// A server, and a folder for files.
struct Bench(Tinykv, TempDir);

impl Bench {
    fn new() -> Bench {
        Bench(Tinykv::on(MemoryServer::default().listen()), TempDir::new().unwrap())
    }

    fn path(&self, name: &str) -> String {
        self.1.path().join(name).display().to_string()
    }

    fn import(&self, name: &str, content: impl AsRef<[u8]>, flags: &[&str]) -> Run {
        fs::write(self.path(name), content).unwrap();
        self.0.run(&[&["import", &self.path(name)], flags].concat())
    }

    /// Returns all pairs, escaped, a line each.
    fn pairs(&self) -> String {
        self.0.ok(&["raw", "scan", "--limit=10000", "--encoding=escaped"])
    }

    fn ttl_seconds(&self, key: &str) -> u64 {
        let export = self.0.ok(&["export", "--prefix", key]);
        let at =
            serde_json::from_str::<serde_json::Value>(&export).unwrap()["expires_at_ms"].as_u64();
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
        at.map_or(0, |at| at / 1000 - now)
    }
}

fn dump() -> Vec<u8> {
    fs::read(PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/data/redis-7.0.rdb")).unwrap()
}

#[test]
fn any_bytes_and_expiries_survive_a_round_trip() {
    let from = Bench::new();
    let awkward = [
        r"\xff\0",
        "a,b;c",
        " padded ",
        "\"q\" \"",
        r"two\nlines",
        r"cr\r\n",
        " ",
        "=1+1",
        "-5",
        "key",
        "value",
        "ж",
        "\u{feff}x",
    ];
    for (key, value) in awkward.iter().zip(awkward.iter().cycle().skip(1)).chain([(&"empty", &"")])
    {
        from.0.ok(&["raw", "put", "--encoding=escaped", "--", key, value]);
    }
    from.0.ok(&["raw", "put", "brief", "1", "--ttl=1h"]);
    for name in ["keys.jsonl", "keys.csv"] {
        let (to, file) = (Bench::new(), from.path(name));
        assert_eq!(from.0.ok(&["export", &file]), format!("exported 15 keys to {file}\n"));
        assert_eq!(to.0.ok(&["import", &file]), "imported 15 keys\n");
        assert_eq!(to.pairs(), from.pairs());
        assert!((3000..=3601).contains(&to.ttl_seconds("brief")) && to.ttl_seconds("empty") == 0);
        assert!(from.0.run(&["export", &file]).err().contains("--overwrite"));
    }
    assert!(!fs::read_to_string(from.path("keys.csv")).unwrap().contains("=1+1"));
    assert_eq!(fs::read_dir(from.1.path()).unwrap().count(), 2);
}

#[test]
fn csv_is_read_as_spreadsheets_save_it() {
    let files: [(&str, &[&str]); 7] = [
        ("key; value; ttl\n a ; 1,5;\nb; 2; 600\n", &["--spaces=trim"]),
        ("key,value,ttl\na,\"1,5\",\nb,2,600", &[]),
        ("\u{feff}Key;Value;TTL\r\na;1,5;\r\n;;\r\nb;2;600\r\n\r\n", &[]),
        ("sep=;\nStock, \"2026\";;\n\nkey;value;ttl;\na;1,5;-1;\nb;2;600;\n", &[]),
        ("ttl_ms\tvalue\tkey\n\t0\ta\n\t1,5\ta\n600000\t2\tb\n", &[]),
        ("\"key\",\"value\",\"ttl\"\n\"a\",\"1,5\"\n\"b\",\"2\",\"600\"\n", &[]),
        (
            "id|note|price|life\na|x|1,5|\nb|y|2|600\n",
            &["--columns=key,-,value,ttl", "--delimiter=|", "--skip-lines=1"],
        ),
    ];
    for (text, flags) in files {
        let bench = Bench::new();
        let run = bench.import("keys.csv", text, flags);
        assert_eq!((run.code, &*bench.pairs()), (0, "a\t1,5\nb\t2\n"), "{text:?}: {}", run.err());
        assert!(
            (500..=601).contains(&bench.ttl_seconds("b")) && bench.ttl_seconds("a") == 0,
            "{text:?}"
        );
    }
}

#[test]
fn a_bad_file_names_its_line_and_changes_nothing() {
    let files: [(&str, &[u8], &str); 15] = [
        ("a.csv", b"key, value\na, 1\n", "line 2: field 2 has spaces around it"),
        ("a.csv", b"a,1\nb,2\n", "no header"),
        ("a.csv", b"key,value,price\n", "\"price\""),
        ("a.csv", b"key,value\na,1\nb,1,5\n", "line 3: field 3 has no column"),
        ("a.csv", b"key,value\na,1\nb\n", "line 3: it has 1 of 2 fields"),
        ("a.csv", b"key,value\na,1\nb,\"2\nc,3\n", "line 3: the quote that opens field 2"),
        ("a.csv", b"key,value\na,\"1\nb,\"2\"\n", "line 2: field 2 has text outside"),
        ("a.csv", b"key;value;ttl\na;1;\nb;2;1.000\n", "line 3: `ttl` is \"1.000\""),
        ("a.csv", b"key,value,expires_at_ms\na,1,1800000000\n", "milliseconds"),
        ("a.csv", b"key,value\na,caf\xe9\n", "line 2: it is not UTF-8"),
        ("a.csv", b"\xff\xfek\0e\0y\0", "UTF-16"),
        (
            "a.jsonl",
            b"{\"key\":\"a\",\"value\":1}\n\n{\"key\":\"b\"}\n",
            "line 3: it has no `value`",
        ),
        ("a.jsonl", b"{\"key\":\"a\",\"value\":\"1\",\"tll\":5}\n", "line 1: unknown field `tll`"),
        (
            "a.json",
            b"[\n{\"key\":\"a\",\"value\":\"1\"}\n]\n",
            "line 1: each line must be one whole object",
        ),
        ("a.txt", b"", "--format"),
    ];
    let (bench, long) = (Bench::new(), format!("key,value\na,1\n{},2\n", "k".repeat(65_521)));
    for (name, content, cause) in
        files.into_iter().chain([("a.csv", long.as_bytes(), "line 3: the key has")])
    {
        let run = bench.import(name, content, &[]);
        assert!(run.code == 1 && run.err().contains(cause), "{cause}: {}", run.err());
        assert_eq!(bench.pairs(), "");
    }
}

/// Redis 7.0 wrote the file: strings in each encoding, one that has expired since, a list, a stream, and database 1.
#[test]
fn the_strings_of_a_dump_are_imported_and_nothing_is_dropped_silently() {
    let bench = Bench::new();
    let (mut flipped, all) = (dump(), ["--db=0", "--strings-only"]);
    let at = flipped.windows(5).position(|it| it == b"hello").unwrap();
    flipped[at] ^= 1;
    let refused = [(flipped, &all[..], "checksum"), (dump()[..150].to_vec(), &all, "cut off")];
    for (content, flags, cause) in refused {
        let run = bench.import("dump.rdb", content, flags);
        assert!(run.code == 1 && run.err().contains(cause), "{cause}: {}", run.err());
        assert_eq!(bench.pairs(), "");
    }
    assert_eq!(
        bench.import("dump.rdb", dump(), &all).out(),
        "imported 4 keys; 1 had expired; 2 were not strings\n"
    );
    assert_eq!(
        bench.pairs(),
        format!("late\tx\nlong\t{}\nnumber\t-300\ntext\thello\n", "ab".repeat(50))
    );
    assert!(bench.ttl_seconds("late") > 365 * 86_400);
    assert_eq!(bench.import("dump.rdb", dump(), &["--db=1"]).out(), "imported 1 keys\n");
}

#[test]
fn collections_and_databases_are_imported_and_exported() {
    let bench = Bench::new();
    assert_eq!(
        bench.import("dump.rdb", dump(), &["--skip-unreadable"]).out(),
        "imported 7 keys; 1 had expired\n"
    );
    assert!(bench.0.ok(&["export"]).contains(r#""type":"list","elements":[["#));
    assert!(bench.0.ok(&["export", "--db=1"]).ends_with("\"db\":1}\n"));
    let lines = concat!(
        r#"{"key":"x:hash","type":"hash","elements_base64":[["/w==","AA=="]],"db":2}"#,
        "\n",
        r#"{"key":"x:zset","type":"zset","elements":[["b","-1.5"],["a","2"]],"db":2}"#,
        "\n",
    );
    assert_eq!(bench.import("keys.jsonl", lines, &[]).out(), "imported 2 keys\n");
    assert_eq!(bench.0.ok(&["export", "--db=2"]), lines);
    assert!(bench.0.run(&["export", "--format=csv"]).err().contains("export jsonl"));
    let run = bench.import("bad.jsonl", r#"{"key":"k","type":"zset","elements":[["a","x"]]}"#, &[]);
    assert!(run.code == 1 && run.err().contains("line 1"), "{}", run.err());
}

/// Redis 7.0 wrote the dump. The first stream is in two compressed nodes, and has a deleted entry.
#[test]
fn the_streams_of_a_dump_keep_their_entries_groups_and_expiry() {
    let (bench, dump) = (Bench::new(), include_bytes!("../data/redis-7.0-streams.rdb"));
    assert_eq!(bench.import("dump.rdb", dump, &[]).out(), "imported 3 keys\n");
    let rows = |key: &str| {
        let line: serde_json::Value =
            serde_json::from_str(&bench.0.ok(&["export", "--prefix", key])).unwrap();
        line["elements"].to_string().replace(['"', '['], "").replace("],", "; ").replace(']', "")
    };
    let long = "v".repeat(40);
    let expected = [
        &format!(
            "entry,1-1,f,{long}; entry,3-0,g,-7,h,; entry,5000000000-9,f,{long}; last,5000000000-9,4,2-5"
        ),
        "group,idle,0-0,-1; group,work,3-0,-1; consumer,work,ann,",
    ];
    let found = rows("events");
    assert!(found.starts_with(&expected.join("; ")), "{found}");
    assert!(found.ends_with("; pending,work,3-0,ann,1700000000000,4"), "{found}");
    assert_eq!(rows("empty"), "last,0-0,0,0-0; group,g,0-0,-1");
    assert!(bench.ttl_seconds("events") > 365 * 86_400 && bench.ttl_seconds("empty") == 0);
    assert!(bench.import("cut.rdb", &dump[..200], &[]).err().contains("cut off"));
}

#[test]
fn an_import_resumes_after_the_keys_that_were_written() {
    let bench = Bench::new();
    let rows: String = (0..2500).map(|it| format!("{it:04},v\n")).collect();
    let run = bench.import("keys.csv", format!("key,value\n{rows}"), &["--cf=missing"]);
    assert!(
        run.code == 1 && run.err().contains("the first 0 keys") && run.err().contains("--resume"),
        "{}",
        run.err()
    );
    let (file, progress) = (bench.path("keys.csv"), bench.path("keys.csv.progress"));
    assert!(bench.0.run(&["import", &file, "--resume"]).err().contains("belongs to another"));

    let saved = fs::read_to_string(&progress).unwrap().replace("missing", "default");
    fs::write(&progress, saved.replace("\"records\":0", "\"records\":2000")).unwrap();
    assert_eq!(
        bench.0.ok(&["import", &file, "--resume"]),
        "imported 500 keys; 2000 were imported before\n"
    );
    assert!(bench.pairs().starts_with("2000\tv\n") && !fs::exists(&progress).unwrap());
}

#[test]
fn an_export_resumes_at_its_checkpoint_and_drops_what_follows_it() {
    let bench = Bench::new();
    bench.import("in.csv", "key,value\na,1\nb,2\n", &[]);
    let (file, progress) = (bench.path("out.csv"), bench.path("out.csv.progress"));
    assert!(bench.0.run(&["export", &file, "--cf=missing"]).err().contains("--resume"));
    let done = "key,value,expires_at_ms,encoding\na,earlier,,\n";
    fs::write(bench.path("out.csv.partial"), format!("{done}b,torn and longer")).unwrap();
    let saved = fs::read_to_string(&progress).unwrap().replace("missing", "default");
    let position = format!("\"records\":1,\"bytes\":{},\"next_key\":[97,0]", done.len());
    fs::write(&progress, saved.replace("\"records\":0,\"bytes\":0,\"next_key\":[]", &position))
        .unwrap();
    assert_eq!(bench.0.ok(&["export", &file, "--resume"]), format!("exported 2 keys to {file}\n"));
    assert_eq!(fs::read_to_string(&file).unwrap(), format!("{done}b,2,,\n"));
}
