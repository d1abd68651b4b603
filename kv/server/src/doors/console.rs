//! The activity of the doors that the console shows, and who may see it.

use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::header::HeaderValue;
use proto::Credentials;
use proto::monitor::{Query, Sample, SlowRequest};

use super::context::Context;
use super::demands::Demands;
use crate::acl::Denial;

/// Maximum number of slow requests, and of events, in a sample.
const ENTRIES_MAX: usize = 30;

/// The address of the client of an HTTP request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Remote(pub(crate) IpAddr);

/// Returns the activity of this process.
pub(crate) fn sample(context: &Context) -> Sample {
    let (metrics, mut sample) = (&context.metrics, Sample::default());
    sample.run.clone_from(&context.run_id);
    let commands = &metrics.resp.commands;
    sample.errors =
        metrics.native_failed.get() + commands.iter().map(|it| it.failed.get()).sum::<u64>();
    for histogram in commands.iter().map(|it| &it.latency_us).chain([&metrics.keyed_latency_us]) {
        let (.., buckets) = histogram.snapshot();
        sample.latencies.resize(buckets.len(), 0);
        sample.latencies.iter_mut().zip(buckets).for_each(|(sum, (_, count))| *sum += count);
    }
    sample.keys = metrics.keys.keys();
    for entry in context.slow_log.entries.lock().iter().take(ENTRIES_MAX) {
        let mut slow = SlowRequest::default();
        (slow.time_ms, slow.duration_us) = (entry.time.0, entry.duration_us.unsigned_abs());
        slow.command = String::from_utf8_lossy(&entry.words[0]).to_uppercase();
        slow.client = entry.peer.to_string();
        sample.slow.push(slow);
    }
    sample.events = metrics.events.list().into_iter().rev().take(ENTRIES_MAX).collect();
    sample.backups = context.history.lock().backups().cloned().collect();
    sample
}

/// Checks that the user of an `authorization` header, or else the default user, may see the console.
pub(crate) fn admit_viewer(
    context: &Context,
    header: Option<&HeaderValue>,
    remote: Remote,
) -> Result<(), Denial> {
    let credentials = header.map(|it| parse_basic(it).ok_or(Denial::WrongPassword)).transpose()?;
    let login = context.users.login(credentials.as_ref(), remote.0, None);
    let login = login.inspect_err(|_| _ = context.metrics.rejected.auth.inc())?;
    Demands::of_query(&Query::Sample, &context.users).list.iter().try_for_each(|it| login.check(it))
}

/// Parses the header `authorization: Basic ...` (RFC 7617).
pub(super) fn parse_basic(header: &HeaderValue) -> Option<Credentials> {
    let (scheme, encoded) = header.to_str().ok()?.split_once(' ')?;
    let decoded = STANDARD.decode(encoded).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let mut parts = decoded.splitn(2, |byte| *byte == b':');
    Some(Credentials::new(str::from_utf8(parts.next()?).ok()?, parts.next()?.to_vec()))
}
