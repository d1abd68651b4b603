//! Who may see the console's data.

use std::io::{Read, Write};
use std::net::TcpStream;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::support::resp::Resp;
use crate::support::start::{resp, start_memory};

#[test]
fn the_console_needs_a_user_who_may_view_and_list_all_keys() {
    let server = start_memory(&[]);
    let mut admin = Resp::connect(resp(&server));
    admin.expect("ACL SETUSER viewer on >pw ~* +admin|view +scan", "OK");
    admin.expect("ACL SETUSER tenant on >pw ~app:* +admin|view +scan", "OK");
    admin.expect("ACL SETUSER app on >pw ~* +get +scan", "OK");
    admin.expect("CONFIG SET requirepass secret", "OK");
    for address in [server.addresses().status.unwrap(), server.addresses().native.unwrap()] {
        let code = |login: &str| {
            let mut socket = TcpStream::connect(address).unwrap();
            let header = format!("Authorization: Basic {}\r\n", STANDARD.encode(login));
            let header = if login.is_empty() { "" } else { &header };
            write!(socket, "GET /console/data/60 HTTP/1.0\r\n{header}\r\n").unwrap();
            let mut answer = String::new();
            socket.read_to_string(&mut answer).unwrap();
            answer.split(' ').nth(1).unwrap().to_owned()
        };
        let logins = ["", "viewer:wrong", "tenant:pw", "app:pw", "viewer:pw", "default:secret"];
        assert_eq!(logins.map(code), ["401", "401", "403", "403", "200", "200"]);
    }
}
