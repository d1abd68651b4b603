//! The place of a refusal in each response of a store: [`Refusable`].

use grpc::{errorpb, kvrpcpb};
use tonic::Status;

use super::refusal::Refusal;

/// A response that may say why there is none.
pub(super) trait Refusable: Default {
    fn refused(refusal: Refusal) -> Result<Self, Status>;
}

/// Responses with a text as error, with one error of a key, with many, and without any.
///
/// Commands of transactions are idempotent, so an undetermined one fails like a lost connection: the client sends it
/// again. Raw writes are not, and the application is told.
macro_rules! refusable {
    (text: $($text:ident)*; key: $($key:ident)*; keys: $($keys:ident)*; none: $($none:ident)*;) => {
        $(refusable!($text,
            Refusal::Text(error) | Refusal::Undetermined(error) => Ok(Self { error, ..Self::default() }),
        );)*
        $(refusable!($key,
            Refusal::Text(text) => Ok(Self { error: Some(abort(text)), ..Self::default() }),
            Refusal::Undetermined(text) => Err(Status::unavailable(text)),
        );)*
        $(refusable!($keys,
            Refusal::Text(text) => Ok(Self { errors: vec![abort(text)], ..Self::default() }),
            Refusal::Undetermined(text) => Err(Status::unavailable(text)),
        );)*
        $(refusable!($none,
            Refusal::Text(text) => Err(Status::invalid_argument(text)),
            Refusal::Undetermined(text) => Err(Status::unavailable(text)),
        );)*
    };
    ($response:ident, $($arms:tt)*) => {
        impl Refusable for kvrpcpb::$response {
            fn refused(refusal: Refusal) -> Result<Self, Status> {
                match refusal {
                    Refusal::Region(error) => Ok(Self { region_error: Some(*error), ..Self::default() }),
                    $($arms)*
                }
            }
        }
    };
}

refusable! {
    text: RawGetResponse RawGetKeyTtlResponse RawPutResponse RawBatchPutResponse RawDeleteResponse
        RawBatchDeleteResponse RawDeleteRangeResponse RawCasResponse DeleteRangeResponse
        RawChecksumResponse UnsafeDestroyRangeResponse TextRefusal CoprocessorRefusal;
    key: GetResponse BatchGetResponse ScanResponse CommitResponse CleanupResponse BatchRollbackResponse
        TxnHeartBeatResponse CheckTxnStatusResponse CheckSecondaryLocksResponse ScanLockResponse
        ResolveLockResponse GcResponse KeyRefusal;
    keys: PrewriteResponse PessimisticLockResponse PessimisticRollbackResponse;
    none: RawBatchGetResponse RawScanResponse RawBatchScanResponse;
}

refusable!(SplitRegionResponse,
    Refusal::Text(text) => Ok(Self { region_error: Some(fatal(text)), ..Self::default() }),
    Refusal::Undetermined(text) => Err(Status::unavailable(text)),
);

fn abort(text: String) -> kvrpcpb::KeyError {
    kvrpcpb::KeyError { abort: text, ..kvrpcpb::KeyError::default() }
}

/// Returns an error for a response that has no field for a text. Clients retry a gRPC status, and every other error of a
/// region, until they time out. This one they pass on at once, with its message.
fn fatal(message: String) -> errorpb::Error {
    errorpb::Error {
        message,
        raft_entry_too_large: Some(errorpb::RaftEntryTooLarge::default()),
        ..errorpb::Error::default()
    }
}

#[cfg(test)]
mod tests {
    use node::RequestError;
    use tonic::Code;

    use super::*;
    use crate::doors::grpc::keys::Keys;

    /// A client takes an error of a key as proof that its transaction is not committed.
    #[test]
    fn an_undetermined_commit_is_no_error_of_a_key() {
        let unknown = || Refusal::new(RequestError::lost(), Keys::default());
        let commit = kvrpcpb::CommitResponse::refused(unknown()).unwrap_err();
        let prewrite = kvrpcpb::PrewriteResponse::refused(unknown()).unwrap_err();
        assert_eq!([commit.code(), prewrite.code()], [Code::Unavailable; 2]);
        let swap = kvrpcpb::RawCasResponse::refused(unknown()).unwrap();
        assert!(swap.region_error.is_none() && !swap.error.is_empty(), "it must not be retried");
    }
}
