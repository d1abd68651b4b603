# `make` or `make help` lists what can be done. Every target fails when something in it fails.

CARGO ?= cargo
# More arguments for `make run` and `make test`, as in: make run ARGS='--engine memory'
ARGS ?=
# The allocator of the servers in release builds. With ALLOCATOR=system they need no C compiler, and take more CPU.
ALLOCATOR ?= mimalloc
MALLOC = $(if $(filter system,$(ALLOCATOR)),,--features $(ALLOCATOR))

# What cargo needs to build with RocksDB: bindgen loads libclang to make the bindings, and the
# library is compiled once, for all profiles (minutes).
HAS_LIBCLANG = { test -n "$$LIBCLANG_PATH" || ldconfig -p | grep -Eq 'libclang(-[0-9.]+)?\.so' || \
  { echo 'RocksDB needs libclang: apt-get install libclang-dev'; exit 1; }; }
WITH_ROCKSDB = $(HAS_LIBCLANG) && dir=$$(kv/engine/native/rocksdb.sh) && ROCKSDB_STATIC=1 ROCKSDB_LIB_DIR="$$dir"
# For tests, a library that is compiled already will do.
WITH_ANY_ROCKSDB = $(HAS_LIBCLANG) && kv/engine/native/prebuilt.sh env

.DEFAULT_GOAL := help
.PHONY: help run cluster test quick bench bench-engines bench-ycsb bench-cluster-ycsb bench-cost bench-counts bench-full bench-limit bench-micro bench-pools bench-raft bench-regions bench-shards bench-spread bench-syncs bench-wal sim-raft test-lsm test-rocksdb check fix fmt-check clippy clippy-backends docs-check tidy

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  %-16s %s\n", $$1, $$2 }' Makefile docs/course/stages.mk
	@$(foreach stage,$(STAGES),printf '  %-16s %s\n' 'project$(stage)' \
	  "$$(sed -n '1s|^[^:]*: *||p' $(firstword $(filter %/stage_$(stage).rs,$(STAGE_FILES))))";)
	@$(foreach group,$(GROUPS_HERE),printf '  %-16s %s\n' 'project$(group)' 'stages $(filter-out $(group),$(filter $(group)%,$(STAGES)))';)

run: ## build and start a store in ./data (ENGINE=lsm|memory|rocksdb, ARGS='--sync interval' and the like)
ifeq ($(ENGINE),rocksdb)
	$(WITH_ROCKSDB) $(CARGO) run --release $(MALLOC) --package tinykv-server --features rocksdb -- --path data --engine rocksdb $(ARGS)
else
	$(CARGO) run --release $(MALLOC) --package tinykv-server -- --path data $(if $(ENGINE),--engine $(ENGINE)) $(ARGS)
endif

cluster: ## build and start a cluster of 3 stores in ./cluster (NODES=5, ARGS='--port 7000' and the like)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	target/release/tinykv cluster start --nodes $(or $(NODES),3) $(ARGS)

test: ## run all tests, side by side if cargo-nextest is installed (ARGS='-p tinykv-engine' and the like)
	@.ci/install tests
	CARGO='$(CARGO)' .ci/test $(ARGS)

quick: ## test the crates that changed, without real processes (SINCE=main for all changes of a branch)
	@CARGO='$(CARGO)' SINCE='$(SINCE)' .ci/quick $(ARGS)

sim-corpus: ## choose the few seeds that `make test` runs, since they leave all marks (SEEDS=20000)
	$(CARGO) run --release --package tinykv-sim --features marks -- --seeds $(SEEDS) --choose-corpus kv/sim/corpus.txt $(ARGS)

sim-mutants: ## each known bug of raft and raftstore, and the first seed that finds it (ARGS='-p tinykv-raftstore')
	$(CARGO) course mutants --seeds $(SEEDS) $(ARGS)

sim-raft-mutants: ## each known bug of raft, and the first seed of the raft simulator that finds it
	$(CARGO) course mutants --simulator raft --seeds $(SEEDS) $(ARGS)

bench-raft: ## the raft core beside raft-rs, on the same work in one process
	$(CARGO) run --release --manifest-path raft/bench/Cargo.toml --target-dir target/rivals $(if $(FEATURES),--features $(FEATURES)) -- $(ARGS)

bench-wal: ## the write-ahead log beside raft-engine on this disk (ARGS='--dir /data' and the like)
	$(CARGO) run --release --manifest-path kv/wal/bench/Cargo.toml --target-dir target/rivals -- $(ARGS)

bench: ## run benchmarks into one report (WHAT=engines,redis,sql; WHAT=list names all; QUICK=1 takes a minute each)
	@$(CARGO) run --quiet --package tinykv-benchkit -- $(if $(QUICK),--quick) $(patsubst list,--list,$(or $(WHAT),engines))

bench-engines: ## compare storage backends, in minutes (ARGS='--backends lsm,rocksdb' and the like)
	$(WITH_ROCKSDB) $(CARGO) run --release --package tinykv-bench -- run $(ARGS)

bench-ycsb: ## the same under YCSB's workloads (WORKLOADS=a,b,c,f,d,e)
	$(WITH_ROCKSDB) $(CARGO) run --release --package tinykv-bench -- run --ycsb "$${WORKLOADS:-a,b,c,f,d,e}" $(ARGS)

bench-full: ## the same with a million keys and five rounds, in hours
	$(WITH_ROCKSDB) $(CARGO) run --release --package tinykv-bench -- run --full $(ARGS)

bench-limit: ## what each backend does when its keys no longer fit in memory (ARGS='--memory-mib 512' and the like)
	$(WITH_ROCKSDB) $(CARGO) run --release --package tinykv-bench -- limit $(ARGS)

bench-micro: ## single calls, as criterion measures them (ARGS="-- 'get hit'" and the like)
	$(WITH_ROCKSDB) $(CARGO) bench --package tinykv-engine --bench engine --package tinykv-bench --bench backends $(ARGS)

bench-syncs: ## count what each backend syncs while it writes, by strace
	$(WITH_ROCKSDB) $(CARGO) run --release --package tinykv-bench -- syncs $(ARGS)

bench-pools: ## one server thread against several, and the pools of threads for reads (RUNS=9 SIZE=1024 and the like)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/bench/pools.sh

# Modules of the server's suite that are left out, as in SKIP='cluster:: regions::'.
SKIP ?=

# Without rot:: since damaged data cannot be replaced in place: a compaction that meets it ends all writes.
test-rocksdb: ## the suites of engines, of the server and of the bench on RocksDB (SKIP='cluster::' and the like)
	$(WITH_ANY_ROCKSDB) TEST_ENGINE=rocksdb $(CARGO) test --features tinykv-engine/rocksdb,tinykv-server/rocksdb \
	  --package tinykv-engine --package tinykv-server --package tinykv-bench \
	  --test conformance --test run --test stage_1c --test suite $(ARGS) -- $(addprefix --skip ,rot:: $(SKIP))

# RocksDB does the work here, so optimising our engines would take longer than it saves.
test-rocksdb-conformance: ## the suite that every engine must pass, on RocksDB
	$(WITH_ANY_ROCKSDB) .ci/test --config profile.dev.package.tinykv-engine.opt-level=0 \
	  --package tinykv-engine --features rocksdb --test suite rocksdb $(ARGS)

test-lsm: ## the suites of the server on lsm (SKIP='cluster::' and the like)
	TEST_ENGINE=lsm $(CARGO) test --package tinykv-server --test stage_1c --test suite $(ARGS) -- $(addprefix --skip ,$(SKIP))

check: fmt-check clippy docs-check tidy test ## format, lints, docs, rules of the tree and tests; .ci/run adds real clients

.PHONY: check-all python-check released-api test-releases test-install test-package test-rocksdb-conformance benches-check
# The newest release, against which compatibility is checked.
RELEASE := d10279d

check-all: export PATH := $(CURDIR)/target/python/bin:$(CURDIR)/target/node/bin:$(PATH)
check-all: ## .ci/run, and the checks that take long (hours)
	.ci/run
	$(MAKE) --keep-going grpc-check benches-check test-lsm test-rocksdb sim sim-raft course-gate mutants designs \
	  faults rolling-update test-browser test-prometheus test-package test-install pgo

PYTHON_SOURCE = $(shell git ls-files '*.py' | grep -v /test_ | grep -vxF "$$(sed -n 's/^ *"\(.*\)",$$/\1/p' .ci/ruff.toml)")
# Checked apart, since some of its modules have the same names as those of the SQL tests.
REDIS_TESTS := kv/server/tests/redis

python-check: ## lint new Python with ruff, and check its types with mypy
	ruff check --no-cache --config .ci/ruff.toml
	MYPYPATH=kv/sql/tests/interop:kv/bench/kit mypy --strict --follow-imports silent --untyped-calls-exclude cluster \
	  --cache-dir target/mypy $(filter-out $(REDIS_TESTS)/%,$(PYTHON_SOURCE))
	MYPYPATH=kv/bench/kit mypy --strict --cache-dir target/mypy-redis $(filter $(REDIS_TESTS)/%,$(PYTHON_SOURCE))

released-api: ## compile the examples and public-API tests of the newest release against today's libraries
	CARGO='$(CARGO)' .ci/released-api $(RELEASE)

test-releases: ## open the data of each release, and look for its flags, keys, routes and metrics (needs redis-py, PyMySQL)
	$(CARGO) build --bins --examples
	$(PYTHON) -B -m unittest discover --verbose --start-directory kv/server/tests/releases $(ARGS)

test-package: ## package every crate that ships, and build it from its package
	$(CARGO) package --locked --target-dir target/packaged $(ARGS)

test-install: ## install the last commit with cargo and as a Debian package, and run both outside the checkout
	CARGO='$(CARGO)' .ci/installed

benches-check: ## compile the benches that link rivals
	$(CARGO) check --locked --manifest-path kv/bench/rivals/Cargo.toml --target-dir target/rivals

fix: ## format, and apply what the linter can mend
	$(CARGO) clippy --fix --allow-dirty --allow-staged --all-targets
	$(CARGO) fmt

fmt-check:
	$(CARGO) fmt --check

clippy:
	CARGO_BUILD_WARNINGS=deny $(CARGO) clippy --all-targets --test '*' --features mimalloc

# What a plain build leaves out: the engine on RocksDB, and the bench with its other backends.
clippy-backends:
	$(WITH_ANY_ROCKSDB) CARGO_BUILD_WARNINGS=deny $(CARGO) clippy --all-targets --features tinykv-server/rocksdb \
	  --package tinykv-bench --package tinykv-engine --package tinykv-server

docs-check:
	RUSTDOCFLAGS='-D warnings' $(CARGO) doc --no-deps --document-private-items

tidy: ## check the source tree: allowed arrows, circles of files, file rules, links
	$(CARGO) course arrows
	$(CARGO) course tidy

include docs/course/stages.mk

# What needs programs that this repository does not bring along.
.PHONY: test-interop test-browser test-prometheus test-tikv test-tikv-clients test-surrealdb test-full-disk grpc grpc-check
INTEROP_NODE := target/interop/node_modules
# With the packages of `make test`, so that nothing else is compiled again.
TEST_OUTSIDE = $(CARGO) build --bins --examples && $(1) $(CARGO) test --test outside
HAS_TIKV_CLIENTS = python3 -c 'import tikv, tikv_client' || \
  { echo "install TiKV's clients: python3 -m pip install tikv-client tikv-python"; exit 1; }

test-interop: $(INTEROP_NODE)/redis ## compare with redis, and run its clients and TiKV's (SEED=7 or SEEDS=500 chooses what is sent)
	@command -v redis-server redis-cli redis-benchmark > /dev/null || { echo 'install redis 7: apt install redis-server'; exit 1; }
	@python3 -c 'import redis' || { echo 'install redis-py: python3 -m pip install redis'; exit 1; }
	@$(HAS_TIKV_CLIENTS)
	$(call TEST_OUTSIDE,NODE_MODULES=$(abspath $(INTEROP_NODE))) interop:: $(ARGS) -- --skip browser --skip prometheus

test-browser: ## open the console of a store and a scheduler in headless Chromium
	$(TEST_OUTSIDE) interop::browser $(ARGS)

test-prometheus: ## run the dashboard's queries in Prometheus, and fire each alert by a real fault
	@command -v prometheus promtool > /dev/null || { echo 'install Prometheus: apt install prometheus'; exit 1; }
	promtool check rules --lint-fatal docs/ops/alerts.yaml
	$(TEST_OUTSIDE) interop::prometheus $(ARGS)

test-tikv: ## run TiKV's clients for Python against a cluster
	@$(HAS_TIKV_CLIENTS)
	$(TEST_OUTSIDE) interop::programs::tikv_client $(ARGS)

test-tikv-clients: ## run the test suites of TiKV's clients for Rust against a cluster (KILL=store|scheduler, ARGS=txn_bank)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/tests/tikv/suites.sh $(ARGS)

test-surrealdb: ## run SurrealDB with its TiKV storage against a cluster (its first build takes minutes)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/tests/tikv/surrealdb.sh

# Installs the packages of the rule's package.json into the folder $(1).
NPM_INSTALL = { command -v npm > /dev/null || { echo 'install Node.js 26, with npm'; exit 1; }; } && \
  mkdir -p $(1) && cp $< $(1) && npm install --engine-strict --no-fund --no-audit --prefix $(1) && touch $@

$(INTEROP_NODE)/redis: kv/server/tests/outside/interop/package.json
	$(call NPM_INSTALL,target/interop)

# The Rust code of the gRPC API, which is checked in.
GRPC = $(CARGO) run --manifest-path proto/codegen/Cargo.toml --target-dir target/codegen --

grpc: ## make the code of the gRPC API from proto/tikv
	$(GRPC)

grpc-check: ## see whether that code is what the files in proto/tikv say
	$(GRPC) --check

test-full-disk: ## fill disks, alone and in a cluster, and make room again (mounts small ones; needs util-linux; DISK_MIB="700 3072" for others)
	$(call TEST_OUTSIDE,DISK_MIB="$(DISK_MIB)" unshare --map-root-user --mount) full_disk_mounted:: $(ARGS)

# The Redis protocol. ARGS chooses the server: --stores 5, --sync always, --port 6380 or --redis.
.PHONY: test-redis-suite test-redis-differential test-redis-pipelines test-redis-scripts test-redis-programs bench-redis-programs bench-redis-crowds redis-release
REDIS_PYTHON = BIN=target/release $(PYTHON) -B

redis-release:
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client

test-redis-suite: redis-release ## run Redis's own tests on it (REDIS_SOURCE=checkout of Redis 7.0, ARGS='--stores 5 type/hash')
	$(REDIS_PYTHON) $(REDIS_TESTS)/suite.py --source '$(or $(REDIS_SOURCE),$(error set REDIS_SOURCE to a checkout of Redis 7.0))' $(ARGS)

test-redis-differential: redis-release ## compare random commands with redis-server 7.0 (ARGS='--stores 5 --seed 1')
	$(REDIS_PYTHON) $(REDIS_TESTS)/differential.py $(ARGS)

test-redis-pipelines: redis-release ## the same for random pipelines of commands, transactions and scripts
	$(REDIS_PYTHON) $(REDIS_TESTS)/pipelines.py $(ARGS)

test-redis-scripts: redis-release ## the same for random programs in Lua (ARGS='--seed 1 --programs 1000')
	$(REDIS_PYTHON) $(REDIS_TESTS)/scripts.py $(ARGS)

test-redis-programs: redis-release ## run Celery, Sidekiq, BullMQ and other programs of Redis on it (ARGS='--stores 5 celery')
	$(REDIS_PYTHON) $(REDIS_TESTS)/programs.py $(ARGS)

bench-redis-programs: redis-release ## compare the rates of BullMQ, a rate limiter and blocking pops with redis-server (ARGS='--stores 3')
	PYTHONPATH=kv/bench/kit $(REDIS_PYTHON) $(REDIS_TESTS)/rates.py $(ARGS)

bench-redis-crowds: redis-release ## the rates of 48 and of 2,400 clients that contend for keys (ARGS='--stores 3 --only mset-hot')
	PYTHONPATH=kv/bench/kit $(REDIS_PYTHON) $(REDIS_TESTS)/crowds.py $(ARGS)

# The SQL server.
.PHONY: test-sql test-sql-interop test-sql-programs test-sql-differential sqllogictest faults-sql faults-sql-lease
.PHONY: bench-sql bench-sql-apps bench-sql-cold bench-sql-cost bench-sql-index bench-sql-large bench-sql-orm
.PHONY: bench-sql-reports
PYTHON ?= python3
SQL_PYTHON = PYTHONPATH=kv/sql/tests/interop:kv/bench/kit $(PYTHON) -B

test-sql: ## the tests of the SQL server, on a cluster in memory (SQL_SEEDS=100 for more random statements)
	$(CARGO) test --package tinykv-sql $(ARGS)

test-sql-interop: target/interop-sql/node_modules/mysql2 ## run mysql, mysqldump, sysbench and drivers of Python, Node and Java against it
	@for program in mysql sysbench java; do command -v $$program > /dev/null || \
	  { echo 'install the clients: apt install mariadb-client sysbench default-jdk-headless libmariadb-java'; exit 1; }; done
	@$(PYTHON) -c 'import pymysql, mysql.connector, sqlalchemy' || \
	  { echo 'install the drivers: python3 -m pip install pymysql mysql-connector-python sqlalchemy'; exit 1; }
	$(CARGO) build --bins --examples
	NODE_PATH=target/interop-sql/node_modules $(SQL_PYTHON) kv/sql/tests/interop/clients.py $(ARGS)
	$(SQL_PYTHON) kv/sql/tests/interop/test_restore.py

target/interop-sql/node_modules/mysql2: kv/sql/tests/interop/package.json
	$(call NPM_INSTALL,target/interop-sql)

test-sql-programs: sql-release ## run Django, WordPress, migration tools and mysqldump on it (MYSQL_BIN=folder of MySQL 8.4, ARGS='knex django')
	BIN=target/release $(SQL_PYTHON) kv/sql/tests/programs/run.py $(ARGS)

test-sql-differential: sql-release ## compare random statements with a local MySQL 8.4 (ARGS='--mysql-port 3306 --seed 1')
	BIN=target/release $(SQL_PYTHON) kv/sql/tests/differential/differential.py $(ARGS)

sqllogictest: ## run files of SQLite's sqllogictest on it (FILES='../sqllogictest/test/select*.test')
	$(CARGO) run --release --package tinykv-sql --example sqllogictest -- $(FILES)

faults-sql: sql-release ## a bank and lists in SQL, while servers, stores and the scheduler are killed (MINUTES=10 SEED=1)
	BIN=target/release MINUTES=$(MINUTES) SEED=$(SEED) $(SQL_PYTHON) kv/sql/tests/interop/faults.py

faults-sql-lease: sql-release ## cached reads, while the holder of the write lease is paused or killed (MINUTES=10 SEED=1)
	BIN=target/release MINUTES=$(MINUTES) SEED=$(SEED) $(SQL_PYTHON) kv/sql/tests/interop/write_lease.py

bench-sql: sql-release ## compare with MariaDB and Galera under sysbench (THREADS='1 16 64' RUNS=3 TIME=10 ROWS=100000)
	BIN=target/release $(SQL_PYTHON) kv/sql/bench/galera.py

bench-sql-apps: sql-release ## queries of ORMs, and sessions on the same rows, beside one MariaDB (THREADS=16 RUNS=3 TIME=3 ROWS=50000)
	BIN=target/release $(SQL_PYTHON) kv/sql/bench/apps.py

bench-sql-orm: sql-release ## CPU for the wide text statements of ORMs, beside one MariaDB (THREADS=16 RUNS=3 TIME=10)
	BIN=target/release $(SQL_PYTHON) kv/sql/bench/orm.py

bench-sql-reports: sql-release ## CPU for reports that join a large table with small ones, beside one MariaDB (ROWS=300000 RUNS=3)
	BIN=target/release $(SQL_PYTHON) kv/sql/bench/reports.py

bench-sql-cold: sql-release ## statements whose rows are on the disk, beside one MariaDB (ENGINE=bitcask ROWS=300000 RUNS=7)
	BIN=target/release $(SQL_PYTHON) kv/sql/bench/cold.py

bench-sql-cost: sql-release ## CPU per transaction and per scan beside one MariaDB (THREADS=16 RUNS=3 TIME=10 SCAN_ROWS='50000 500000')
	BIN=target/release $(SQL_PYTHON) kv/sql/bench/cost.py

bench-sql-index: sql-release ## build an index while its table is written (ROWS=1000000)
	BIN=target/release $(SQL_PYTHON) kv/sql/bench/index.py

bench-sql-large: sql-release ## one transaction over all rows, and how soon long statements stop (ROWS=1000000)
	BIN=target/release $(SQL_PYTHON) kv/sql/bench/large.py

# What takes long. CI runs short forms.
.PHONY: mutants mutants-stubs designs mutants-rocksdb book course-cost course-docs course-gate fuzz

KILLS ?= 100

kill-test: ## kill -9 a loaded server again and again, and look for what was acknowledged (KILLS=100)
	KILLS=$(KILLS) $(CARGO) test --package tinykv-server --test suite kill:: $(ARGS) -- --nocapture

ROUNDS ?= 20

failover: ## kill -9 the leader of stores and of schedulers again and again, and measure how long clients wait (ROUNDS=20)
	ROUNDS=$(ROUNDS) $(CARGO) test --release $(MALLOC) --package tinykv-server --test suite failover:: $(ARGS) -- --nocapture

MINUTES ?= 10
SEED ?= 1

faults: ## kill, stop and cut off stores and schedulers for MINUTES, and judge what clients saw (MINUTES=10 SEED=1)
	MINUTES=$(MINUTES) SEED=$(SEED) $(CARGO) test --release $(MALLOC) --package tinykv-server --test suite faults:: $(ARGS) -- --nocapture

faults-leaderless: ## the same with a leaderless cluster, whose stores also lose disks, leave and join (MINUTES=10)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	MINUTES=$(MINUTES) TEST_PROGRAMS=$(CURDIR)/target/release \
	  $(CARGO) test --package tinykv-client --test cluster always_takes_writes $(ARGS) -- --nocapture

MIB ?= 1024

recovery: ## how long a store with MIB of data takes to come back, and what clients notice (MIB=1024)
	MIB=$(MIB) $(CARGO) test --release $(MALLOC) --package tinykv-server --test suite recovery:: $(ARGS) -- --nocapture

bench-redis: ## compare with redis-server under redis-benchmark (RUNS=9 SYNCS=always PIPELINES=1 and the like)
	$(CARGO) build --release $(MALLOC) --package tinykv-server
	kv/server/bench/redis.sh

FUZZ_SECONDS ?= 60
# The address sanitizer is an unstable flag of the compiler.
fuzz: export RUSTC_BOOTSTRAP = 1
fuzz: ## run each fuzz target for FUZZ_SECONDS (needs: cargo install --locked cargo-fuzz)
	@$(CARGO) fuzz --version >/dev/null 2>&1 || { echo 'cargo-fuzz is missing: cargo install --locked cargo-fuzz'; exit 1; }
	@for folder in proto kv/wal; do for target in $$(cd $$folder && $(CARGO) fuzz list); do \
	  (cd $$folder && mkdir -p fuzz/corpus/$$target && $(CARGO) fuzz run $$target fuzz/corpus/$$target \
	    $$(ls -d fuzz/seeds/$$target 2>/dev/null) -- -max_total_time=$(FUZZ_SECONDS)) || exit 1; done; done

bench-counts: ## messages, entries, syncs and round trips per operation, the same on every machine (ARGS='1 100 10000')
	$(CARGO) run --release --package tinykv-sim -- counts $(ARGS)

bench-regions: ## CPU per SET, GET and MGET by the number of regions (REGIONS='1 100 1000' RUNS=3)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/bench/regions.sh

bench-shards: ## the share of each thread in a store's CPU (SHARDS='1 4' CLIENTS='64 1024' REGIONS=100)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/bench/shards.sh

bench-spread: ## how evenly transactions load the stores of a cluster (NODES=5 REGIONS=60)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/bench/spread.sh

bench-cost: ## CPU and memory by stores and regions, idle and loaded (NODES='1 3 5' REGIONS='1 100 10000' IDLE=10 ACTIVE=10 RATE=2000)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/bench/cost.sh

bench-scheduler: ## timestamps a second, and what a split and a move of a region cost clients (CLIENTS='1 16 256' EVENTS=10 RATE=2000)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/bench/scheduler.sh

bench-backup: ## time of backups and of a restore, and what writers notice (MIB=1024 RATE=2000)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/bench/backup.sh

rolling-update: ## update a loaded cluster from the newest release, or from the programs in the folder OLD
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	old=$${OLD:-$$(.ci/build-release $(RELEASE))} && OLD=$$old kv/server/bench/rolling.sh

.PHONY: pgo
pgo: ## build faster programs into target/pgo/bin, by profile-guided optimization (needs llvm-tools, sysbench; 40 minutes)
	CARGO='$(CARGO)' .ci/pgo $(MALLOC)

deb: sql-release ## build a Debian package into target/debian (needs dpkg-dev)
	docs/ops/debian/build.sh

bench-cluster: ## compare a cluster of three with etcd (RUNS=5 CLIENTS='1 64 256' REGIONS='1 10 100' and the like)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	$(CARGO) build --release --manifest-path kv/server/bench/cluster/Cargo.toml --target-dir target/rivals
	kv/server/bench/etcd.sh

bench-cluster-ycsb: ## the same under YCSB's workloads (WORKLOADS=a,b,c,f,d,e CLIENTS=64 KEYS=100000)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	$(CARGO) build --release --manifest-path kv/server/bench/cluster/Cargo.toml --target-dir target/rivals
	WORKLOADS="$${WORKLOADS:-a b c f d e}" kv/server/bench/etcd.sh

bench-txn: ## transactions by kind of commit, and under contention (CLIENTS='1 16 64' SIZES='1 5')
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/bench/txn.sh

bench-grpc: ## TiKV's client on a cluster of three, beside a stub and the native client (RUNS=5 CLIENTS=50)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	$(CARGO) build --release --manifest-path kv/server/bench/cluster/Cargo.toml --target-dir target/rivals
	kv/server/bench/grpc.sh

bench-garage: ## compare a leaderless cluster with Garage (needs garage and wrk; RUNS=5 CLIENTS='1 16 64')
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	$(PYTHON) kv/server/bench/garage.py

bench-tls: ## writes and reads of a cluster of three, with and without TLS (RUNS=5 CLIENTS=64)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/bench/tls.sh

bench-net: ## messages a second between two nodes, with each kind of protection, beside bare TCP
	$(CARGO) run --release --package tinykv-net --example throughput

sim-paxos: ## the Paxos example of the message layer on a faulty network, from 10,000 seeds
	$(CARGO) run --release --package tinykv-net --example paxos simulate 10000

bench-leaderless: ## compare a leaderless cluster at each level with one that replicates by raft (RUNS=5 CLIENTS='1 16 64' IDLE=1)
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client
	kv/server/bench/leaderless.sh

mutants-rocksdb: ## the same for the code that needs RocksDB, and for the bench
	$(WITH_ROCKSDB) TEST_ENGINE=rocksdb $(CARGO) course mutants --with rocksdb $(ARGS)

mutants: ## switch on each known bug, and demand that a test fails (ARGS='-p tinykv-engine' and the like)
	$(CARGO) course mutants $(ARGS)

mutants-stubs: ## mutate the solution of a stage's stubs, and demand that its suite fails (STAGE=4b, ARGS='--sample 30')
	$(CARGO) course mutants --stubs $(or $(STAGE),4b) $(ARGS)

designs: ## try other designs that are right: the suites of the stages must pass with each
	$(CARGO) course mutants --designs $(ARGS)

course-gate: ## make the tree of each stage: suites up to it pass, all later tests reach a stub (ARGS='start 2ab', ARGS=--compile)
	$(CARGO) course gate $(ARGS)

course-cost: ## CPU seconds of a learner's first builds, and of an edit with its tests (EDITS=5)
	docs/course/cost.sh

book: ## build the book into docs/book/book (needs mdbook: cargo install --locked mdbook)
	mdbook build docs/book

course-docs: ## run the commands in the README and the book, and compare what they print
	$(CARGO) course docs
