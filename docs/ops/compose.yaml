# A scheduler and three stores that replicate to each other; clients reach them at ports 6381 to 6383 (RESP).
#   docker compose -f docs/ops/compose.yaml up --build
#   redis-cli -p 6381 set greeting hello && redis-cli -p 6383 get greeting
# The page at http://127.0.0.1:2381 shows where the data is.
# There is no password, so the ports are published on this machine only. Before you publish them further, replace
# --protected-mode=false by --requirepass-file and a secret.
x-process: &process
  build:
    context: ../..
    dockerfile: docs/ops/Dockerfile
  image: tinykv
  restart: unless-stopped
  stop_grace_period: 15s

x-scheduler: &scheduler --scheduler=scheduler:2379
x-access: &access --protected-mode=false

services:
  scheduler:
    <<: *process
    entrypoint: [tinyscheduler-server, --path=/var/lib/tinykv/data, "--addr=0.0.0.0:2379", "--status-addr=0.0.0.0:2381"]
    command: [*access, "--advertise-addr=scheduler:2379"]
    ports: ["127.0.0.1:2379:2379", "127.0.0.1:2381:2381"]
    volumes: [scheduler:/var/lib/tinykv]
  store1:
    <<: *process
    command: [*scheduler, *access, "--advertise-addr=store1:20160"]
    ports: ["127.0.0.1:6381:6380", "127.0.0.1:20181:20180"]
    volumes: [store1:/var/lib/tinykv]
  store2:
    <<: *process
    command: [*scheduler, *access, "--advertise-addr=store2:20160"]
    ports: ["127.0.0.1:6382:6380", "127.0.0.1:20182:20180"]
    volumes: [store2:/var/lib/tinykv]
  store3:
    <<: *process
    command: [*scheduler, *access, "--advertise-addr=store3:20160"]
    ports: ["127.0.0.1:6383:6380", "127.0.0.1:20183:20180"]
    volumes: [store3:/var/lib/tinykv]

volumes:
  scheduler:
  store1:
  store2:
  store3:
