//! Conversion of outcomes to messages, and of messages to frames.

use bytes::BytesMut;
use node::format::decode_key;
use node::{Failure, RequestError, Response as NodeResponse};
use proto::frame::{FrameError, SizeLimits};
use proto::outcome::{Effect, EngineFailure, EngineFailureKind};
use proto::peer::RegionError;
use proto::raw::{Response as RawResponse, Ttl};
use proto::refusal::Refusal;
use proto::region::{RegionLeader, RegionRange};
use proto::{Error, ErrorCode, Message, Response};

use crate::acl::Denial;

/// Appends a message as a frame. One that is too large is replaced by an error.
pub(super) fn write(message: &Message, id: u64, limits: SizeLimits, out: &mut BytesMut) {
    write_with(id, limits, out, |out| message.encode_cut(id, limits, out));
}

/// Appends the answer to request `id` with `encode`, or an error if that fails.
pub(super) fn write_with(
    id: u64,
    limits: SizeLimits,
    out: &mut BytesMut,
    encode: impl FnOnce(&mut BytesMut) -> Result<(), FrameError>,
) {
    let Err(error) = encode(out) else { return };
    let (code, text) = match error {
        FrameError::TooLarge { bytes, limit } => (
            ErrorCode::InvalidRequest,
            format!(
                "the answer has {bytes} bytes, and the client takes at most {limit}: ask for less at \
                 a time, have a client that joins frames, or raise max-frame-size"
            ),
        ),
        error => (ErrorCode::Internal, error.to_string()),
    };
    let message = Message::Error(Error::reject(code, text));
    if let Err(error) = message.encode_cut(id, limits, out) {
        log::error!("an answer could not be written"; "error" => error.to_string());
    }
}

/// Converts a response.
pub(super) fn of_node(response: NodeResponse) -> Message {
    let response = match response {
        NodeResponse::Done => RawResponse::Done,
        NodeResponse::Value(value) => RawResponse::Value(value),
        NodeResponse::Values(values) => RawResponse::Values(values),
        NodeResponse::Count(count) => RawResponse::Deleted(count),
        NodeResponse::Stored { stored, previous } => {
            RawResponse::Swapped { swapped: stored, previous }
        }
        NodeResponse::Ttl(ttl) => RawResponse::Ttl(match ttl {
            node::Ttl::Absent => Ttl::Absent,
            node::Ttl::Forever => Ttl::Forever,
            node::Ttl::Until { left_ms, .. } => Ttl::Left(left_ms.max(1)),
        }),
        NodeResponse::Page { pairs, .. } => RawResponse::Pairs(pairs),
        NodeResponse::Admin(answer) => return Message::Response(Response::Admin(*answer)),
        NodeResponse::Scheduler(answer) => {
            return Message::Response(Response::Scheduler(*answer));
        }
        NodeResponse::Txn(answer) => return Message::Response(Response::Txn(*answer)),
        NodeResponse::Ring(answer) => return Message::Response(Response::Ring(*answer)),
        NodeResponse::Failed(failure) => return Message::Error(of_failure(&failure)),
        NodeResponse::Integer(_) | NodeResponse::Changed(_) | NodeResponse::Held { .. } => {
            let text = "the store answered what was not asked";
            return Message::Error(Error::reject(ErrorCode::Internal, text));
        }
    };
    Message::Response(Response::Raw(response))
}

/// Converts the error of a request, which may name its region. Its action tells whether anything may
/// have been executed: [`Action::Undetermined`](proto::Action), and no other, says so.
pub(in crate::doors) fn of_error(error: &RequestError, names_region: bool) -> Error {
    let text = error.to_string();
    if error.effect() == Effect::Unknown {
        let code = match error {
            RequestError::Engine(_) => ErrorCode::Stopped,
            _ => ErrorCode::DeadlineExceeded,
        };
        return Error::undetermined(code, text);
    }
    match error {
        RequestError::Busy(_) => Error::retry(ErrorCode::ServerIsBusy, 10, text),
        RequestError::Stopped => Error::reject(ErrorCode::Stopped, text),
        RequestError::NoLeader => Error::redirect(ErrorCode::NotLeader, None, text),
        RequestError::NotLeader { address } => {
            Error::redirect(ErrorCode::NotLeader, Some(address.clone()), text)
        }
        RequestError::Region(error) => {
            let refusal = if names_region { refusal(error) } else { None };
            refusal.map_or_else(|| Error::from(error.clone()), |it| it.into_error(text))
        }
        RequestError::DiskFull { .. } => Error::reject(ErrorCode::DiskFull, text),
        RequestError::Refused(_) => Error::reject(ErrorCode::InvalidRequest, text),
        RequestError::Undetermined(_) | RequestError::Partial(_) => {
            unreachable!("the effect of these is unknown")
        }
        RequestError::Engine(failure) => of_engine_failure(failure),
    }
}

/// Converts the refusal of a client or of its request.
pub(super) fn of_denial(denial: &Denial) -> Message {
    let text = denial.to_string();
    Message::Error(match denial {
        Denial::Unauthenticated | Denial::WrongPassword | Denial::Protected => {
            Error::reject(ErrorCode::Unauthenticated, text)
        }
        Denial::Command(_) | Denial::Key(_) | Denial::Range(_) | Denial::Channel(_) => {
            Error::reject(ErrorCode::PermissionDenied, text)
        }
        Denial::Connections => Error::retry(ErrorCode::ServerIsBusy, 1000, text),
        Denial::Rate { after_ms, .. } => Error::retry(ErrorCode::ServerIsBusy, *after_ms, text),
    })
}

/// Converts a region error for a client that names regions; `None` for errors that any client handles.
fn refusal(error: &RegionError) -> Option<Refusal> {
    match error {
        RegionError::NotLeader { region, leader } => {
            let leader = leader.as_ref().map(|hint| RegionLeader {
                store: hint.peer.store.0,
                address: hint.address.clone(),
            });
            Some(Refusal::NotLeader { region: region.0, leader })
        }
        RegionError::RegionNotFound { region } => {
            Some(Refusal::RegionNotFound { region: region.0 })
        }
        RegionError::EpochNotMatch { current } => {
            let current = current.iter().filter_map(RegionRange::of).collect();
            Some(Refusal::EpochNotMatch { current })
        }
        RegionError::KeyNotInRegion { key, region } => {
            let region = RegionRange::of(region)?;
            Some(Refusal::KeyNotInRegion { key: decode_key(key), region })
        }
        RegionError::StaleCommand
        | RegionError::StoreNotMatch { .. }
        | RegionError::ServerIsBusy { .. }
        | RegionError::RaftEntryTooLarge { .. }
        | RegionError::DeadlineExceeded
        | RegionError::Undetermined { .. } => None,
    }
}

/// Converts the failure of a command, which changed nothing.
pub(in crate::doors) fn of_failure(failure: &Failure) -> Error {
    match failure {
        Failure::SeveralRegions => Error::reject(ErrorCode::SeveralRegions, failure.to_string()),
        Failure::OutOfMemory => Error::reject(ErrorCode::DiskFull, failure.to_string()),
        Failure::Engine(failure) => of_engine_failure(failure),
        _ => Error::reject(ErrorCode::InvalidRequest, failure.to_string()),
    }
}

/// Converts a failure of the engine that had no effect.
fn of_engine_failure(failure: &EngineFailure) -> Error {
    let text = failure.message.clone();
    match failure.kind {
        EngineFailureKind::DiskFull => Error::reject(ErrorCode::DiskFull, text),
        EngineFailureKind::Corrupt => Error::reject(ErrorCode::Corrupt, text),
        EngineFailureKind::Invalid => Error::reject(ErrorCode::InvalidRequest, text),
        EngineFailureKind::Stopped | EngineFailureKind::Io => {
            Error::reject(ErrorCode::Stopped, text)
        }
    }
}
