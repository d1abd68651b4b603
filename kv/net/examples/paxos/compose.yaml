# Three nodes that agree on one value: docker compose -f kv/net/examples/paxos/compose.yaml up
x-node: &node
  build:
    context: ../../../..
    dockerfile: kv/net/examples/paxos/Dockerfile
  init: true

services:
  one:
    <<: *node
    command: node 1 one:7000,two:7000,three:7000 apple
  two:
    <<: *node
    command: node 2 one:7000,two:7000,three:7000 pear
  three:
    <<: *node
    command: node 3 one:7000,two:7000,three:7000 plum
