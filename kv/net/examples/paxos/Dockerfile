FROM rust:1.100-slim-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --release --locked --package tinykv-net --example paxos

FROM debian:bookworm-slim
RUN useradd --system --home-dir /var/lib/paxos --create-home paxos
COPY --from=build /src/target/release/examples/paxos /usr/local/bin/
USER paxos
WORKDIR /var/lib/paxos
ENTRYPOINT ["paxos"]
