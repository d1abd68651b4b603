//! The way from a store to the schedulers: [`Link`].

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use net::Stream;
use net::tls::{Role, Tls};
use proto::frame::{FRAME_BYTES_MAX, FrameDecoder};
use proto::scheduler::{Request, Response};
use proto::{Action, ErrorCode, Hello, Message};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::config::Config;

/// Maximum time for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// A connection to the scheduler that leads, with one request at a time.
#[derive(Debug)]
pub(crate) struct Link {
    /// The configured `HOST:PORT` of each scheduler.
    addresses: Vec<String>,
    /// The scheduler to try next: a redirect target, or else an index into `addresses`.
    named: Option<String>,
    place: usize,
    /// Certificates and credentials.
    options: client::Options,
    /// The cluster whose scheduler it must be; 0 for any.
    cluster: u64,
    connection: Option<Connection>,
}

#[derive(Debug)]
struct Connection {
    socket: Stream,
    input: BytesMut,
    decoder: FrameDecoder,
    next_id: u64,
}

/// Reason why the schedulers did not carry out a request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LinkError {
    /// The request is refused, and would be again.
    #[error("the scheduler refuses this store: {0}")]
    Refused(String),
    /// No scheduler that leads was reached.
    #[error("{0}")]
    Unreached(String),
}

impl Link {
    pub(crate) fn new(addresses: Vec<String>, options: client::Options) -> Link {
        Link { addresses, named: None, place: 0, options, cluster: 0, connection: None }
    }

    /// Returns the link of a registered store, which refuses schedulers of other clusters. A scheduler keeps its cluster, so
    /// each connection is checked once.
    pub(crate) fn of_store(config: &Config) -> Link {
        let any = Link::new(config.scheduler.0.clone(), config.client_options());
        Link { cluster: config.cluster_id, ..any }
    }

    /// Sends a request, to each scheduler in turn until one answers that leads.
    pub(crate) async fn call(&mut self, request: Request) -> Result<Response, LinkError> {
        let message = Message::Request(proto::Request::Scheduler(request));
        let mut failure = "no scheduler is configured".to_owned();
        for _ in 0..=2 * self.addresses.len() {
            let Some(address) =
                self.named.clone().or_else(|| self.addresses.get(self.place).cloned())
            else {
                break;
            };
            let attempt = tokio::time::timeout(ATTEMPT_TIMEOUT, self.attempt(&address, &message));
            let answer = attempt.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            match answer {
                Ok(Message::Response(proto::Response::Scheduler(response))) => return Ok(response),
                Ok(Message::Error(error)) => match error.action {
                    Action::Redirect { address: Some(leader) } if leader != address => {
                        (self.named, self.connection) = (Some(leader), None);
                        continue;
                    }
                    Action::Reject
                        if matches!(
                            error.code,
                            ErrorCode::Unauthenticated | ErrorCode::PermissionDenied
                        ) =>
                    {
                        let advice = "check --cluster-user and --cluster-password-file";
                        return Err(LinkError::Refused(format!("{error} ({advice})")));
                    }
                    Action::Reject => return Err(LinkError::Refused(error.message)),
                    _ => failure = error.message,
                },
                Ok(_) => failure = format!("{address} is no scheduler"),
                Err(error) => failure = format!("{address}: {error}"),
            }
            self.connection = None;
            if self.named.take().is_none() {
                self.place = (self.place + 1) % self.addresses.len().max(1);
            }
        }
        Err(LinkError::Unreached(failure))
    }

    async fn attempt(&mut self, address: &str, message: &Message) -> io::Result<Message> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let mut connection = Connection::open(address, self.options.tls.as_ref()).await?;
                let hello =
                    Hello { credentials: self.options.credentials.clone(), ..Hello::default() };
                if let refusal @ Message::Error(_) = connection.call(&Message::Hello(hello)).await?
                {
                    return Ok(refusal);
                }
                if let Some(refusal) = connection.check_cluster(self.cluster).await? {
                    return Ok(refusal);
                }
                connection
            }
        };
        self.connection.insert(connection).call(message).await
    }
}

impl Connection {
    async fn open(address: &str, tls: Option<&Tls>) -> io::Result<Connection> {
        let socket = Stream::connect(address, tls).await?;
        let role = tls.and_then(Tls::certificate).and_then(|own| own.role).map(|_| Role::Scheduler);
        if socket.certificate().and_then(|it| it.role) != role {
            return Err(io::Error::other("its certificate is not that of a scheduler"));
        }
        let (input, decoder) = (BytesMut::new(), FrameDecoder::new(FRAME_BYTES_MAX));
        Ok(Connection { socket, input, decoder, next_id: 0 })
    }

    /// Returns the answer to give up with if the scheduler does not lead this cluster.
    async fn check_cluster(&mut self, theirs: u64) -> io::Result<Option<Message>> {
        if theirs == 0 {
            return Ok(None);
        }
        Ok(match self.call(&Message::Request(proto::Request::Scheduler(Request::Status))).await? {
            Message::Response(proto::Response::Scheduler(Response::Status(status))) => {
                let wrong = scheduler::Error::WrongCluster { theirs, ours: status.cluster };
                (status.cluster != theirs).then(|| Message::Error(wrong.into()))
            }
            other => Some(other),
        })
    }

    async fn call(&mut self, message: &Message) -> io::Result<Message> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        self.next_id += 1;
        let mut output = BytesMut::new();
        message.encode(self.next_id, FRAME_BYTES_MAX, &mut output).map_err(invalid)?;
        self.socket.write_all(&output).await?;
        self.socket.flush().await?;
        loop {
            while let Some(frame) = self.decoder.decode(&mut self.input).map_err(invalid)? {
                if frame.id == self.next_id || frame.id == 0 {
                    return Message::decode(&frame).map_err(invalid);
                }
            }
            if self.socket.read_buf(&mut self.input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}
