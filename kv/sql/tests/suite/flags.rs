//! The command line of `tinysql-server`, and its file.

use std::fs;
use std::process::Command;

/// Returns the configuration that some flags and a file result in, or the complaint.
fn printed(file: &str, flags: &[&str]) -> Result<String, String> {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("sql.toml"), file).unwrap();
    fs::write(folder.path().join("password"), "secret\n").unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tinysql-server"));
    let output = command
        .current_dir(&folder)
        .args(flags)
        .args(["--config=sql.toml", "--print-config"])
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[test]
fn flags_override_the_file_and_the_result_is_such_a_file() {
    let file = "\u{feff}port = 1\r\npath = [\"a:1\", \"b:2\"]\r\ntls-key = \"k\"\r\ntls-ca = \"ca\"\r\ntls-auth-clients = true\r\n";
    let text = printed(file, &["-P", "2", "--tls-cert=c"]).unwrap();
    for line in [
        "port = 2",
        "path = \"a:1,b:2\"",
        "tls-cert = \"c\"",
        "tls-auth-clients = \"true\"",
        "# threads =",
    ] {
        assert!(text.lines().any(|it| it == line), "{line} in {text}");
    }
    assert_eq!(printed(&text, &[]), Ok(text));
}

#[test]
fn a_mistake_in_the_file_names_its_line() {
    assert!(
        printed("\nprot = 1", &[])
            .unwrap_err()
            .contains("sql.toml:2: there is no key `prot`; did you mean `port`?")
    );
    assert!(
        printed("idle-timeout = \"0s\"", &[]).unwrap_err().contains("sql.toml:1: `idle-timeout`")
    );
}

#[test]
fn the_unit_makes_its_file_as_its_comment_says() {
    let unit =
        fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/ops/tinysql.service"))
            .unwrap();
    let unit = unit.replace("\\\n#", " ").replace("/etc/tinykv/", "");
    let line =
        unit.lines().find_map(|it| it.strip_prefix("#   tinysql-server")?.split_once('>')).unwrap();
    let text = printed("", &line.0.split_whitespace().collect::<Vec<_>>()).unwrap();
    assert!(unit.contains(&format!("tinysql-server --config{}\n", line.1)));
    assert!(printed(&text, &[]).unwrap().contains("cluster-password-file = \"password\""));
}
