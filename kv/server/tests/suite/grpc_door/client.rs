//! A gRPC client that can also send malformed messages: [`Client`].

use std::net::SocketAddr;

use bytes::{BufMut, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{Reason, RecvStream, SendStream};
use hyper::{HeaderMap, Request};
use prost::Message;
use tokio::net::TcpStream;
use tonic::Code;

/// Length of the header of a message: a flag for compression, and the length of the message.
const HEAD_BYTES: usize = 5;

/// A connection to a server.
pub(super) struct Client {
    requests: SendRequest<Bytes>,
    /// Value of the header `authorization` in its calls.
    pub(super) authorization: Option<&'static str>,
}

/// A call of a method, with streams in both directions.
pub(super) struct Call {
    to: SendStream<Bytes>,
    response: Option<ResponseFuture>,
    from: Option<RecvStream>,
    input: BytesMut,
}

/// Returns a message with its header.
pub(super) fn frame(message: &[u8]) -> Bytes {
    let mut frame = BytesMut::new();
    frame.put_u8(0);
    frame.put_u32(message.len() as u32);
    frame.put_slice(message);
    frame.freeze()
}

fn status_of(headers: &HeaderMap) -> Option<Code> {
    headers.get("grpc-status").map(|code| Code::from_bytes(code.as_bytes()))
}

impl Client {
    pub(super) async fn connect(address: SocketAddr) -> Client {
        let socket = TcpStream::connect(address).await.unwrap();
        // Responses that a test leaves unread count against the budget. By default the client would soon close the
        // connection.
        let mut builder = h2::client::Builder::new();
        let builder = builder.data_frame_budget(1 << 30);
        let (requests, connection) = builder.handshake(socket).await.unwrap();
        tokio::spawn(connection);
        Client { requests, authorization: None }
    }

    /// Begins a call of a method, such as `tikvpb.Tikv/RawGet`.
    pub(super) async fn begin(&self, method: &str) -> Call {
        let mut request = Request::post(format!("http://server/{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())
            .unwrap();
        if let Some(value) = self.authorization {
            request.headers_mut().insert("authorization", value.parse().unwrap());
        }
        let mut requests = self.requests.clone().ready().await.unwrap();
        let (response, to) = requests.send_request(request, false).unwrap();
        Call { to, response: Some(response), from: None, input: BytesMut::new() }
    }

    /// Calls a method with one request and one response.
    pub(super) async fn call<R: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<R, Code> {
        let mut call = self.begin(method).await;
        call.send(request);
        call.end();
        call.receive().await
    }
}

impl Call {
    pub(super) fn send(&mut self, message: &impl Message) {
        self.send_bytes(frame(&message.encode_to_vec()));
    }

    pub(super) fn send_bytes(&mut self, bytes: Bytes) {
        self.to.send_data(bytes, false).unwrap();
    }

    /// Ends the stream of requests.
    pub(super) fn end(&mut self) {
        self.to.send_data(Bytes::new(), true).unwrap();
    }

    pub(super) fn cancel(mut self) {
        self.to.send_reset(Reason::CANCEL);
    }

    /// Returns the next response, or the status with which the call ended.
    pub(super) async fn receive<R: Message + Default>(&mut self) -> Result<R, Code> {
        if let Some(response) = self.response.take() {
            let response = response.await.expect("the server answers");
            if let Some(status) = status_of(response.headers()) {
                return Err(status);
            }
            self.from = Some(response.into_body());
        }
        let from = self.from.as_mut().expect("the call has not ended");
        loop {
            if let Some(&[_, a, b, c, d]) = self.input.first_chunk::<HEAD_BYTES>() {
                let length = u32::from_be_bytes([a, b, c, d]) as usize;
                if self.input.len() >= HEAD_BYTES + length {
                    let message = self.input.split_to(HEAD_BYTES + length);
                    return Ok(R::decode(&message[HEAD_BYTES..]).unwrap());
                }
            }
            match from.data().await {
                Some(data) => {
                    let data = data.expect("the server does not break off");
                    from.flow_control().release_capacity(data.len()).unwrap();
                    self.input.extend_from_slice(&data);
                }
                None => {
                    let trailers = from.trailers().await.expect("the server does not break off");
                    return Err(status_of(&trailers.unwrap()).unwrap());
                }
            }
        }
    }
}
