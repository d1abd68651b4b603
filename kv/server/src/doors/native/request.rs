//! Requests in flight: [`Flight`] converts messages to operations, and outcomes back to answers.

use std::collections::HashMap;
use std::sync::Arc;

use engine::{Cf, Direction};
use node::format::RAW_CFS;
use node::{Chunk, Condition, Expiry, Op, Read, RequestError, Scan, Write};
use proto::admin::{Request as AdminRequest, Response as AdminResponse};
use proto::peer::{Epoch, RegionId};
use proto::raw::{Request as RawRequest, Response as RawResponse};
use proto::region::NamedRegion;
use proto::scheduler::{Request as SchedulerRequest, Response as SchedulerResponse};
use proto::txn::changes::Query;
use proto::txn::stamped::Unstamped;
use proto::txn::{Read as TxnRead, ReadPoint, Timestamp};
use proto::{Error, ErrorCode, InRegion, Message, Request, Response};

use super::answer::{of_denial, of_error, of_node};
use crate::doors::context::Context;
use crate::doors::gate::{Admitted, Gate};
use crate::doors::stamper::Stamper;
use crate::service::{Mailbox, OutcomeSender, Reply, ScanProgram, Tag, TaggedOutcome, TaggedReply};

/// Operation for a request.
#[derive(Debug)]
enum Work {
    Read(Read),
    Write(Write),
    Scan(Scan),
    /// None: the answer is known.
    Answer(RawResponse),
}

/// Requests in flight of one connection.
#[derive(Debug)]
pub(super) struct Flight<'a> {
    context: &'a Arc<Context>,
    mailbox: &'a Arc<Mailbox>,
    arrivals: OutcomeSender,
    pub(super) gate: Gate,
    /// Whether the client reads answers of the admin API only as JSON text.
    pub(super) expects_json: bool,
    /// Requests by tag, since a client may reuse an id.
    requests: HashMap<Tag, InFlight>,
    next: Tag,
}

/// A request in flight.
#[derive(Debug)]
struct InFlight {
    /// The client's id.
    id: u64,
    /// Whether the client names the region, and so is told region errors.
    names_region: bool,
    /// `None` for a request to the scheduler.
    admitted: Option<Admitted>,
    stamp: Option<Stamp>,
}

/// State of a request whose timestamp the store takes.
#[derive(Debug)]
enum Stamp {
    Awaited(Box<Unstamped>),
    Taken(Timestamp),
}

/// The answer to a request that was in flight.
pub(super) struct Finished {
    /// The client's id.
    pub(super) id: u64,
    pub(super) answer: Message,
    /// The timestamp that the store has taken for it.
    pub(super) stamp: Option<Timestamp>,
}

impl<'a> Flight<'a> {
    /// Creates it without requests.
    pub(super) fn new(
        context: &'a Arc<Context>,
        mailbox: &'a Arc<Mailbox>,
        arrivals: OutcomeSender,
        gate: Gate,
    ) -> Flight<'a> {
        Flight {
            context,
            mailbox,
            arrivals,
            gate,
            expects_json: false,
            requests: HashMap::new(),
            next: 0,
        }
    }

    /// Returns the number of requests in flight.
    pub(super) fn len(&self) -> usize {
        self.requests.len()
    }

    /// Whether no request is in flight.
    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Starts a request. Returns the answer if it is available at once.
    pub(super) fn start(
        &mut self,
        request: Request,
        program: Option<Box<ScanProgram>>,
        id: u64,
    ) -> Option<Message> {
        if let Err(denial) = self.gate.authenticate(None) {
            return Some(of_denial(&denial));
        }
        let is_scheduler = self.context.scheduling.get().is_some();
        let (request, named) = match request {
            Request::Raw(_)
            | Request::InRegion(_)
            | Request::TxnRead(_)
            | Request::TxnWrite(_)
            | Request::Admin(AdminRequest::Backup(_))
                if is_scheduler =>
            {
                let text = "this server is a scheduler: keys are in the stores";
                return Some(Message::Error(Error::reject(ErrorCode::Unsupported, text)));
            }
            Request::Raw(request) => (request, None),
            Request::InRegion(InRegion { region, request }) => (request, Some(region)),
            // A scheduler is what the schedulers of its cluster are asked by.
            Request::Admin(AdminRequest::Schedulers) if is_scheduler => {
                let own = self.context.addresses.get().and_then(|addresses| addresses.native);
                let own = own.map(|address| address.to_string());
                let all = own.into_iter().chain(self.context.other_natives()).collect();
                return Some(Message::Response(Response::Admin(AdminResponse::Schedulers(all))));
            }
            Request::Admin(AdminRequest::Events) => return Some(self.events()),
            Request::Admin(request) => return self.launch(id, Op::Admin(request), None),
            Request::Ring(request) => return self.launch(id, Op::Ring(request), None),
            Request::Scheduler(request) => return self.schedule(id, request),
            Request::TxnRead(read) => {
                return self.launch_with(
                    id,
                    Op::from(Chunk::from(vec![read.into()])),
                    None,
                    program,
                );
            }
            Request::TxnWrite(write) => {
                return self.launch(id, Op::from(Chunk::from(vec![write.into()])), None);
            }
        };
        let work = match self.understand(request) {
            Ok(work) => work,
            Err(error) => return Some(Message::Error(error)),
        };
        match work {
            Work::Answer(response) => Some(Message::Response(Response::Raw(response))),
            Work::Read(read) => {
                // Permissions and quotas are checked in `launch`.
                let is_direct = named.is_none() && self.gate.is_unrestricted();
                match is_direct.then(|| self.mailbox.read_now(&read, self.context.now())).flatten()
                {
                    Some(response) => {
                        // It is not timed: a read from memory takes about a microsecond.
                        self.context.metrics.keyed_latency_us.observe(1);
                        Some(of_node(response))
                    }
                    None => self.launch(id, Op::from(Chunk::from(vec![read.into()])), named),
                }
            }
            Work::Scan(scan) => self.launch(id, Op::Scan(scan), named),
            Work::Write(write) => self.launch(id, Op::from(Chunk::from(vec![write.into()])), named),
        }
    }

    /// Starts a request whose timestamp the store takes. Returns the answer if it is refused. `bytes` is its size.
    pub(super) fn start_unstamped(
        &mut self,
        request: Unstamped,
        bytes: usize,
        id: u64,
    ) -> Option<Message> {
        if let Err(denial) = self.gate.authenticate(None) {
            return Some(of_denial(&denial));
        }
        let context = self.context;
        if !context.config.is_scheduled() {
            let text = "only a store of a cluster with a scheduler takes timestamps";
            return Some(Message::Error(Error::reject(ErrorCode::Unsupported, text)));
        }
        let stamper = context.stamper.get_or_init(|| Stamper::start(&context.config));
        self.delegate(id, Some(Stamp::Awaited(Box::new(request))), bytes, |it| stamper.next(it))
    }

    /// Goes on with such a request. Returns the answer if it is refused.
    fn resume(&mut self, request: Unstamped, ts: Timestamp, id: u64) -> Option<Message> {
        self.context.service.driver.timestamp_reported(ts);
        // If the request is launched, it gets the next tag.
        let tag = self.next;
        let refusal = self.start(request.at(ts), None, id);
        if let Some(launched) = self.requests.get_mut(&tag) {
            launched.stamp = Some(Stamp::Taken(ts));
        }
        refusal
    }

    /// Passes on the client's [report](proto::issued) of a timestamp, if its user may do anything. A false one could hide the
    /// commits of others.
    pub(super) fn timestamp_reported(&self, issued: Timestamp) {
        if self.gate.is_unrestricted() {
            self.context.service.driver.timestamp_reported(issued);
        }
    }

    /// Returns the events of this process.
    fn events(&self) -> Message {
        if let Err(denial) = self.gate.admit(&Op::Admin(AdminRequest::Events)) {
            return of_denial(&denial);
        }
        let events = self.context.metrics.events.list();
        Message::Response(Response::Admin(AdminResponse::Events(events)))
    }

    /// Submits a request, and records it as in flight.
    fn launch(&mut self, id: u64, op: Op, named: Option<NamedRegion>) -> Option<Message> {
        self.launch_with(id, op, named, None)
    }

    fn launch_with(
        &mut self,
        id: u64,
        op: Op,
        named: Option<NamedRegion>,
        program: Option<Box<ScanProgram>>,
    ) -> Option<Message> {
        let admitted = match self.gate.admit(&op) {
            Ok(admitted) => Some(admitted),
            Err(denial) => return Some(of_denial(&denial)),
        };
        let (tag, mut to) =
            self.record(InFlight { id, names_region: named.is_some(), admitted, stamp: None });
        to.query = program.as_ref().and_then(|it| it.query()).filter(|it| self.may_ask(it));
        to.program = program;
        let error: RequestError = self.mailbox.start(op, named.map(region_of), to).err()?;
        self.requests.remove(&tag);
        Some(Message::Error(of_error(&error, named.is_some())))
    }

    /// Whether the user may read all keys of a query. If not, it gets only the pairs of its scan.
    fn may_ask(&self, query: &Query) -> bool {
        self.gate.is_unrestricted() || {
            let (start, end) = (query.range.start.clone(), Some(query.range.end.clone()));
            let point = ReadPoint::default();
            let scan =
                TxnRead::Scan { start, end, limit: 1, reverse: false, keys_only: false, point };
            self.gate.allows_op(&Op::from(Chunk::from(vec![scan.into()])))
        }
    }

    /// Submits a request to the scheduler, if there is one in this process.
    fn schedule(&mut self, id: u64, request: SchedulerRequest) -> Option<Message> {
        let Some(scheduling) = self.context.scheduling.get() else {
            let text = "this server is a store, and no scheduler";
            return Some(Message::Error(Error::reject(ErrorCode::Unsupported, text)));
        };
        if let Err(denial) = self.gate.admit_scheduler(&request) {
            return Some(of_denial(&denial));
        }
        if let Some(response) = scheduling.answer_now(&request) {
            return Some(Message::Response(Response::Scheduler(response)));
        }
        self.delegate(id, None, 0, |reply| scheduling.call(request, reply))
    }

    /// Records a request as in flight that `serve` answers, and not the node.
    fn delegate(
        &mut self,
        id: u64,
        stamp: Option<Stamp>,
        bytes: usize,
        serve: impl FnOnce(Reply),
    ) -> Option<Message> {
        let (tag, to) = self.record(InFlight { id, names_region: false, admitted: None, stamp });
        match self.mailbox.reply(to, bytes) {
            Ok(reply) => {
                serve(reply);
                None
            }
            Err(error) => {
                self.requests.remove(&tag);
                Some(Message::Error(of_error(&error, false)))
            }
        }
    }

    /// Records a request as in flight. Returns its tag and its reply.
    fn record(&mut self, request: InFlight) -> (Tag, TaggedReply) {
        let tag = self.next;
        self.next += 1;
        self.requests.insert(tag, request);
        (tag, TaggedReply::new(tag, self.arrivals.clone()))
    }

    /// Takes the outcome of a request. Returns its answer, unless it has only got its timestamp.
    pub(super) fn finish(&mut self, arrived: TaggedOutcome) -> Option<Finished> {
        let InFlight { id, names_region, admitted, stamp } = self.requests.remove(&arrived.tag)?;
        if let Some(admitted) = admitted {
            self.gate.finish(&admitted, &arrived.outcome);
        }
        let answer = match arrived.outcome {
            Ok(mut responses) => match responses.pop() {
                Some(response) => of_node(response),
                None => Message::Error(Error::reject(ErrorCode::Internal, "there is no answer")),
            },
            Err(error) => Message::Error(of_error(&error, names_region)),
        };
        let (answer, stamp) = match (stamp, answer) {
            (
                Some(Stamp::Awaited(request)),
                Message::Response(Response::Scheduler(SchedulerResponse::Timestamps {
                    first, ..
                })),
            ) => (self.resume(*request, first, id)?, None),
            (Some(Stamp::Taken(ts)), answer) => (answer, Some(ts)),
            (_, answer) => (answer, None),
        };
        Some(Finished { id, answer, stamp })
    }

    /// Counts an answer.
    pub(super) fn count(&self, answer: &Message) {
        match answer {
            Message::Error(_) => self.context.metrics.native_failed.inc(),
            _ => self.context.metrics.native_ok.inc(),
        };
    }

    /// Converts a request to an operation.
    fn understand(&self, request: RawRequest) -> Result<Work, Error> {
        Ok(match request {
            RawRequest::Get { cf, key } => Work::Read(Read::Get { cf: cf_of(&cf)?, key }),
            RawRequest::GetTtl { cf, key } => Work::Read(Read::Ttl { cf: cf_of(&cf)?, key }),
            RawRequest::BatchGet { cf, keys } => {
                let cf = cf_of(&cf)?;
                if keys.is_empty() {
                    return Ok(Work::Answer(RawResponse::Values(Vec::new())));
                }
                Work::Read(Read::GetMany { cf, keys })
            }
            RawRequest::Put { cf, key, value, ttl_ms } => {
                Work::Write(Write::Put { cf: cf_of(&cf)?, key, value, expiry: expiry_of(ttl_ms)? })
            }
            RawRequest::BatchPut { cf, pairs, ttl_ms } => {
                let expiry = expiry_of(ttl_ms)?;
                Work::Write(Write::PutMany { cf: cf_of(&cf)?, pairs, expiry })
            }
            RawRequest::Delete { cf, key } => {
                Work::Write(Write::Delete { cf: cf_of(&cf)?, keys: vec![key] })
            }
            RawRequest::BatchDelete { cf, keys } => {
                Work::Write(Write::Delete { cf: cf_of(&cf)?, keys })
            }
            RawRequest::DeleteRange { cf, start, end } => {
                Work::Write(Write::DeleteRange { cf: cf_of(&cf)?, start, end })
            }
            RawRequest::Scan { cf, start, end, limit, reverse, keys_only } => Work::Scan(Scan {
                cf: cf_of(&cf)?,
                start,
                end,
                direction: if reverse { Direction::Backward } else { Direction::Forward },
                keys_only,
                pairs_max: limit as usize,
                // More does not fit into a frame.
                bytes_max: self.context.config.max_frame_size.bytes(),
            }),
            RawRequest::CompareAndSwap { cf, key, expected, value, ttl_ms } => {
                Work::Write(Write::PutIf {
                    cf: cf_of(&cf)?,
                    key,
                    value,
                    expiry: expiry_of(ttl_ms)?,
                    condition: expected.map_or(Condition::Absent, Condition::Equals),
                })
            }
        })
    }
}

/// Converts the name of a region.
fn region_of(named: NamedRegion) -> (RegionId, Epoch) {
    let NamedRegion { id, epoch } = named;
    (RegionId(id), Epoch { conf_ver: epoch.conf_ver, version: epoch.version })
}

/// Returns the column family of a name.
fn cf_of(name: &str) -> Result<Cf, Error> {
    Cf::from_name(name).filter(|cf| RAW_CFS.contains(cf)).ok_or_else(|| {
        let names = RAW_CFS.map(Cf::name).join(", ");
        let text = format!("there is no column family {name:?}: take one of {names}");
        Error::reject(ErrorCode::UnknownColumnFamily, text)
    })
}

/// Converts a time to live to an expiry.
fn expiry_of(ttl_ms: Option<u64>) -> Result<Expiry, Error> {
    match ttl_ms {
        None => Ok(Expiry::Never),
        Some(0) => {
            let text = "a time to live is at least 1 ms; leave it out for none";
            Err(Error::reject(ErrorCode::InvalidRequest, text))
        }
        Some(ms) => Ok(Expiry::After(ms)),
    }
}
