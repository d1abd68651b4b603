//! The command lines in the files of `docs/ops`.

use std::fs;
use std::path::Path;

use tinykv_server::config::{Config, Request};
use tinykv_server::{Running, Server};

use crate::support::resp::Resp;

/// Returns a file, with continued lines joined.
fn ops_file(name: &str) -> String {
    let text =
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/ops").join(name));
    text.unwrap().replace("\\\n#", " ").replace("\\\n", " ")
}

/// Returns the words that follow `start` in each line that has it.
fn words_after(text: &str, start: &str) -> Vec<Vec<String>> {
    let words = |line: &str| {
        let words =
            line.split_once(start)?.1.split([' ', ',', '[', ']', '"']).filter(|it| !it.is_empty());
        Some(words.map(str::to_owned).collect())
    };
    text.lines().filter_map(words).collect()
}

/// Parses a command line. The file of the password is in `folder`.
fn parse(words: &[String], folder: &Path) -> Request {
    let password = folder.join("password").display().to_string();
    fs::write(&password, "secret\n").unwrap();
    let moved = |word: &String| {
        word.replace("/etc/tinykv/password", "/password").replace("/password", &password)
    };
    let args: Vec<String> = words.iter().map(moved).collect();
    let parsed = if args[0].ends_with("scheduler-server") {
        Request::parse_scheduler(args)
    } else {
        Request::parse(args)
    };
    parsed.unwrap_or_else(|error| panic!("{words:?}: {error}"))
}

/// Checks that other machines can use a server, and starts it with its addresses moved to the loopback interface.
fn start(request: Request, folder: &Path, scheduler: Option<&Running>) -> Running {
    let (mut config, options) = match request {
        Request::Run(config) => (*config, None),
        Request::Schedule(config, options) => (*config, Some(options)),
        Request::Print(text) => panic!("{text}"),
    };
    let Config { access, advertise_addr, addr, .. } = &config;
    assert!(access.requirepass.is_some() || !access.protected_mode, "it refuses other machines");
    let is_alone = options.is_none() && !config.is_clustered();
    assert!(
        is_alone || !advertise_addr.0.clone().unwrap_or(addr.to_string()).starts_with("0.0.0.0"),
        "nobody can reach it"
    );
    assert_eq!(config.is_scheduled(), scheduler.is_some());
    config.scheduler.0 =
        scheduler.iter().map(|it| it.addresses().native.unwrap().to_string()).collect();
    for address in [&mut config.addr, &mut config.resp_addr, &mut config.status_addr] {
        *address = "127.0.0.1:0".parse().unwrap();
    }
    (config.peer_addr.0, config.advertise_addr.0) = (None, None);
    config.path = tempfile::tempdir_in(folder).unwrap().keep();
    options
        .map_or_else(
            || Server::start(config.clone()),
            |it| Server::start_scheduler(config.clone(), it),
        )
        .unwrap()
}

fn assert_serves(store: &Running, password: Option<&str>) {
    let mut client = Resp::connect(store.addresses().resp.unwrap());
    password.inspect(|it| client.expect(&format!("AUTH {it}"), "OK"));
    testkit::wait_until("it takes a write", || client.run("SET greeting hello").contains("OK"));
}

#[test]
fn the_image_runs_as_its_comment_says() {
    let (folder, file) = (tempfile::tempdir().unwrap(), ops_file("Dockerfile"));
    let line =
        [words_after(&file, "ENTRYPOINT").remove(0), words_after(&file, ":ro tinykv").remove(0)]
            .concat();
    assert_serves(&start(parse(&line, folder.path()), folder.path(), None), Some("secret"));
}

#[test]
fn the_services_of_compose_form_a_cluster() {
    let (folder, mut file) = (tempfile::tempdir().unwrap(), ops_file("compose.yaml"));
    for anchor in ["scheduler", "access"] {
        file =
            file.replace(&format!("*{anchor}"), &words_after(&file, &format!("&{anchor}"))[0][0]);
    }
    let (commands, image) = (
        words_after(&file, " command:"),
        words_after(&ops_file("Dockerfile"), "ENTRYPOINT").remove(0),
    );
    let line = [&words_after(&file, " entrypoint:")[0][..], &commands[0]].concat();
    let scheduler = start(parse(&line, folder.path()), folder.path(), None);
    let store = |command: &Vec<String>| {
        start(
            parse(&[&image[..], command].concat(), folder.path()),
            folder.path(),
            Some(&scheduler),
        )
    };
    let stores: Vec<Running> = commands[1..].iter().map(store).collect();
    assert_serves(&stores[2], None);
}

#[test]
fn the_units_form_a_cluster_as_their_comments_say() {
    let (folder, mut unit) = (tempfile::tempdir().unwrap(), ops_file("tinyscheduler.service"));
    for (variable, use_of) in [("ADDRESS", "${ADDRESS}"), ("FLAGS", "$FLAGS")] {
        unit = unit.replace(use_of, &words_after(&unit, &format!("echo {variable}="))[0][0]);
    }
    let scheduler =
        start(parse(&words_after(&unit, "ExecStart=")[0], folder.path()), folder.path(), None);

    let unit = ops_file("tinykv.service");
    let mut line =
        words_after(&unit, "#  ").into_iter().find(|it| it[0] == "tinykv-server").unwrap();
    let target = line.split_off(line.len() - 2).remove(1);
    let Request::Print(text) = parse(&line, folder.path()) else { panic!("{line:?}") };
    let file = folder.path().join("tinykv.toml");
    fs::write(&file, text).unwrap();
    let line =
        words_after(&unit.replace(&target, &file.display().to_string()), "ExecStart=").remove(0);
    assert_serves(
        &start(parse(&line, folder.path()), folder.path(), Some(&scheduler)),
        Some("secret"),
    );
}
