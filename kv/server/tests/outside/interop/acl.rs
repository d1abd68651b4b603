//! Random ACL rules allow and forbid the same commands here as in redis.

use std::net::TcpStream;

use proto::resp::Value;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;

use super::connection::Connection;
use super::redis::Redis;
use crate::support::ours::Ours;
use crate::support::resp::show;

/// Rules, valid and invalid, beside those on categories.
const RULES: &str = "+@all -@all +@all reset allkeys resetkeys resetkeys ~a* %R~a* %W~a* %R~b %W~b ~[ab] %R~get \
    %X~a +get -get -set +client -client|kill +config|get -acl +select|a -get|a +get| +config|get|a +nope \
    +@nope +debug ( ( ) ) clearselectors &a allchannels >p <p #1 on";

/// Commands that redis 7.0 lacks, or that take other arguments there.
const DIFFERENT: [&str; 4] = ["admin", "client|no-touch", "client|setinfo", "command|getkeys"];

fn ask(server: &mut Connection, line: &str) -> Value {
    server.command(&line.split_whitespace().map(Vec::from).collect::<Vec<_>>())
}

fn list(server: &mut Connection, line: &str) -> Vec<String> {
    let Value::Array(names) = ask(server, line) else { panic!("{line} returns no list") };
    names.iter().map(|name| show(name).trim_matches('"').to_owned()).collect()
}

#[test]
fn rules_mean_what_they_mean_in_redis() {
    let (our_server, their_server) = (Ours::start(), Redis::start());
    let mut ours = Connection::new(TcpStream::connect(our_server.resp_addr()).unwrap());
    let mut theirs = their_server.connect();
    let mut commands = [list(&mut ours, "ACL CAT fast"), list(&mut ours, "ACL CAT slow")].concat();
    commands.retain(|name| !DIFFERENT.iter().any(|it| name.starts_with(it)));
    assert!(commands.len() > 100);
    let mut rules: Vec<String> = RULES.split(' ').map(String::from).collect();
    for category in list(&mut theirs, "ACL CAT") {
        let [here, there] = [&mut ours, &mut theirs].map(|server| {
            let members = list(server, &format!("ACL CAT {category}"));
            commands.iter().filter(|name| members.contains(name)).collect::<Vec<_>>()
        });
        assert_eq!(here, there, "@{category}");
        if !here.is_empty() {
            rules.extend([format!("+@{category}"), format!("-@{category}")]);
        }
    }

    let mut changes =
        ["+@all %R~*", "resetkeys %W~*", "resetkeys %R~a %W~b"].map(String::from).to_vec();
    let mut rng = SmallRng::seed_from_u64(1);
    changes
        .extend((0..40).map(|_| rules.sample(&mut rng, 3).cloned().collect::<Vec<_>>().join(" ")));
    for (done, change) in changes.iter().enumerate() {
        let mut lines = vec![format!("ACL SETUSER u {change}")];
        for arguments in ["", "a", "a b", "a b get"] {
            let dry_run =
                |name: &String| format!("ACL DRYRUN u {} {arguments}", name.replace('|', " "));
            lines.extend(commands.iter().map(dry_run));
        }
        // Redis 7.0 finds no key in a `PFMERGE` without sources, and so lets any user write there.
        lines.retain(|line| line != "ACL DRYRUN u pfmerge a");
        let pipeline = lines.join("\r\n") + "\r\n";
        ours.send(pipeline.as_bytes());
        theirs.send(pipeline.as_bytes());
        for line in lines {
            assert_eq!(ours.reply(), theirs.reply(), "{line} after {:?}", &changes[..=done]);
        }
    }
    ask(&mut ours, "ACL SETUSER reader +@all %R~*");
    let refusal = show(&ask(&mut ours, "ACL DRYRUN reader pfmerge a"));
    assert!(refusal.contains("no permissions to access the 'a' key"), "{refusal}");
}
