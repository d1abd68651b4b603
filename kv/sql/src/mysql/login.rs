//! The beginning of a connection: greeting, TLS, password.

use std::time::Duration;

use super::packet::Packets;
use super::request::{self, Credentials};
use super::response;
use super::wire::{CACHING_SHA2_PASSWORD, NATIVE_PASSWORD, capability};
use crate::error::{Kind, Result, bail};
use crate::session::Session;

/// Limits for a client that has not logged in.
const LOGIN_TIME: Duration = Duration::from_secs(10);
const LOGIN_BYTES_MAX: usize = 64 << 10;

/// Logs a new client in, and returns its capabilities. The caller sends the outcome.
pub(super) fn greet(packets: &mut Packets<'_>, session: &mut Session) -> Result<u32> {
    let (nonce, tls) =
        (new_nonce(), if packets.transport.requires_tls() { capability::SSL } else { 0 });
    packets.transport.set_timeouts(LOGIN_TIME, LOGIN_TIME);
    packets.send(&response::greeting(session.process.id, &nonce, capability::SERVER | tls))?;
    let mut answer = packets.receive(LOGIN_BYTES_MAX)?;
    if tls != 0 {
        if request::capabilities(&answer)? & tls == 0 {
            bail!(InsecureTransport, "This server requires TLS; connect with --ssl-ca");
        }
        packets.transport.start_tls()?;
        answer = packets.receive(LOGIN_BYTES_MAX)?;
    }
    authenticate(packets, session, request::credentials(&answer)?, Some(nonce))?;
    request::capabilities(&answer)
}

/// Checks credentials. Without the nonce that they answer, the client is challenged anew.
pub(super) fn authenticate(
    packets: &mut Packets<'_>,
    session: &mut Session,
    credentials: Credentials,
    nonce: Option<[u8; 20]>,
) -> Result<()> {
    let Credentials { user, mut response, database, plugin, collation } = credentials;
    let (method, is_answered) = match plugin.as_str() {
        CACHING_SHA2_PASSWORD => (CACHING_SHA2_PASSWORD, response.len() == 32),
        other => (NATIVE_PASSWORD, other.is_empty() || other == NATIVE_PASSWORD),
    };
    let answered = nonce.filter(|_| is_answered);
    let nonce = answered.unwrap_or_else(new_nonce);
    if answered.is_none() {
        packets.send(&response::auth_switch(method, &nonce))?;
        response = packets.receive(LOGIN_BYTES_MAX)?;
    }
    // A refusal must come before the user changes, and the login resets the collation.
    session.set_client_collation(collation)?;
    let database = Some(database.as_str()).filter(|it| !it.is_empty());
    match session.log_in_to(&user, &nonce, &response, database) {
        // After a switch, some clients hash the zero that ends the nonce, too.
        Err(error) if error.kind == Kind::AccessDenied && answered.is_none() => {
            let nonce = [&nonce[..], &[0]].concat();
            let again = session.log_in_to(&user, &nonce, &response, database);
            again.map_err(|it| if it.kind == Kind::AccessDenied { error } else { it })?;
        }
        result => result?,
    }
    if response.len() == 32 {
        packets.send(response::FAST_AUTH_SUCCESS)?;
    }
    Ok(session.set_client_collation(collation)?)
}

fn new_nonce() -> [u8; 20] {
    std::array::from_fn(|_| rand::random_range(b'%'..=b'~'))
}
