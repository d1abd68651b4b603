//! Requests that `Message` does not describe, as a server of an earlier release sees them.

use bytes::BytesMut;
use tinykv_proto::frame::{FRAME_BYTES_MAX, FrameDecoder, SizeLimits};
use tinykv_proto::monitor::{Query, Report};
use tinykv_proto::txn::pushdown::{encode, program_of};
use tinykv_proto::txn::{Read, ReadPoint, Timestamp};
use tinykv_proto::{Message, Request};

#[test]
fn a_query_fails_alone_at_a_server_that_does_not_know_it() {
    let mut bytes = BytesMut::new();
    Query::Health.encode(7, SizeLimits::of_frame(FRAME_BYTES_MAX), &mut bytes).unwrap();
    let frame = FrameDecoder::default().decode(&mut bytes).unwrap().unwrap();
    assert_eq!((Query::of_frame(&frame), Report::of_frame(&frame)), (Some(Query::Health), None));
    assert_eq!(Message::decode(&frame).unwrap_err().request_id(), Some(7));
}

#[test]
fn a_store_that_knows_no_programs_sees_a_plain_scan() {
    let (start, end, point) = ("a".into(), Some("b".into()), ReadPoint::at(Timestamp(5)));
    let read = Read::Scan { start, end, limit: 7, reverse: true, keys_only: false, point };
    let (mut bytes, limits) = (BytesMut::new(), SizeLimits::of_frame(FRAME_BYTES_MAX));
    encode((&read, &"program".into()), 1, limits, &mut bytes).unwrap();
    let plain = Message::Request(Request::TxnRead(read));
    plain.encode_cut(2, limits, &mut bytes).unwrap();
    for program in [Some("program".into()), None] {
        let frame = FrameDecoder::default().decode(&mut bytes).unwrap().unwrap();
        assert_eq!(
            (Message::decode(&frame).unwrap(), program_of(&frame)),
            (plain.clone(), program)
        );
    }
}
