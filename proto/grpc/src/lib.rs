//! Messages and services of TiKV's clients, generated from `proto/tikv` by `make grpc`.
//!
//! Only the gRPC door uses them. They are a crate of their own so that an edit of the server does not compile them again.

#![expect(missing_docs, clippy::allow_attributes_without_reason, reason = "generated code")]
#![expect(clippy::too_many_lines, reason = "generated code")]

#[rustfmt::skip]
pub mod errorpb;
#[rustfmt::skip]
pub mod etcdserverpb;
#[rustfmt::skip]
pub mod health;
#[rustfmt::skip]
pub mod keyspacepb;
#[rustfmt::skip]
pub mod kvrpcpb;
#[rustfmt::skip]
pub mod meta_storagepb;
#[rustfmt::skip]
pub mod metapb;
#[rustfmt::skip]
pub mod pdpb;
#[rustfmt::skip]
pub mod tikvpb;
