//! Messages and services of TiKV's clients: generated code.

#![expect(
    unreachable_pub,
    clippy::allow_attributes_without_reason,
    clippy::enum_variant_names,
    clippy::too_many_lines,
    reason = "made by `make grpc`"
)]

#[rustfmt::skip]
pub(super) mod errorpb;
#[rustfmt::skip]
pub(super) mod etcdserverpb;
#[rustfmt::skip]
#[path = "api/grpc.health.v1.rs"]
pub(super) mod health;
#[rustfmt::skip]
pub(super) mod keyspacepb;
#[rustfmt::skip]
pub(super) mod kvrpcpb;
#[rustfmt::skip]
pub(super) mod metapb;
#[rustfmt::skip]
pub(super) mod pdpb;
#[rustfmt::skip]
pub(super) mod tikvpb;
