# The three servers and tinykv in a small image. Build it at the root of the repository:
#   docker build -f docs/ops/Dockerfile -t tinykv .
# Clients outside the container need a password (or --protected-mode=false):
#   docker run -p 6380:6380 -v ./password:/password:ro tinykv --requirepass-file /password
FROM rust:1.100-slim-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --release --locked --features mimalloc --package tinykv-server --package tinykv-client --package tinykv-sql

FROM debian:bookworm-slim
RUN useradd --system --home-dir /var/lib/tinykv --create-home tinykv
COPY --from=build /src/target/release/tinykv-server /src/target/release/tinyscheduler-server \
    /src/target/release/tinysql-server /src/target/release/tinykv /usr/local/bin/
USER tinykv
VOLUME /var/lib/tinykv
EXPOSE 20160 20161 20180 6380
ENTRYPOINT ["tinykv-server", "--path", "/var/lib/tinykv/data", "--addr", "0.0.0.0:20160", \
    "--resp-addr", "0.0.0.0:6380", "--status-addr", "0.0.0.0:20180", "--peer-addr", "0.0.0.0:20161"]
