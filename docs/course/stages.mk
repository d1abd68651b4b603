# What a learner's Makefile and that of the solution have in common: the simulators, SQL, and a target for each
# suite of the course, such as project1a.

SEEDS ?= 1000
sim-raft: ## search SEEDS seeds of the raft simulator for a violation (SEEDS=100000)
	$(CARGO) run --release --package tinykv-raft --example sim -- --seeds $(SEEDS)

sim: ## search SEEDS seeds of the simulated cluster for a failure (SEEDS=10000, ARGS='--first 5000')
	$(CARGO) run --release --package tinykv-sim --features marks,transactions -- --seeds $(SEEDS) $(ARGS)

sim-placement: ## placement by the scheduler with 10, 100 and 1,000 simulated stores (ARGS='--stores 100 --seed 7')
	$(CARGO) run --release --package tinykv-scheduler --example placement -- $(ARGS)

sim-membership: ## how soon leaderless stores notice deaths and joins, with 5, 50 and 500 of them (ARGS='--stores 50 --seed 7')
	$(CARGO) run --release --package tinykv-sim --example membership -- $(ARGS)

.PHONY: sql sql-release
sql-release:
	$(CARGO) build --release $(MALLOC) --package tinykv-server --package tinykv-client --package tinykv-sql

sql: sql-release ## build and start a cluster in ./cluster with tinysql-server on port 4000 (NODES=1, ARGS='-P 3306')
	BIN=target/release NODES=$(NODES) kv/sql/cluster.sh $(ARGS)

.PHONY: bench-primer
BACKENDS ?= fjall,sled,redb
bench-primer: ## the store of Project 0 beside other engines (BACKENDS=rocksdb compiles RocksDB; ARGS='--scripts reads')
	$(CARGO) run --release --package tinykv-bench $(if $(findstring rocksdb,$(BACKENDS)),,--no-default-features) -- \
	  run --backends primer,$(BACKENDS) $(ARGS)

# The stages of the course: one file tests/stage_<name>.rs in each crate that has a part in it.
# The server's come last: they take longest to build, and `make` stops at the first suite that fails.
SERVER_FILES := $(wildcard kv/server/tests/stage_*.rs)
STAGE_FILES := $(wildcard raft/tests/stage_*.rs scheduler/tests/stage_*.rs kv/*/tests/stage_*.rs)
STAGE_FILES := $(filter-out $(SERVER_FILES),$(STAGE_FILES)) $(SERVER_FILES)
STAGES := $(sort $(patsubst stage_%,%,$(basename $(notdir $(STAGE_FILES)))))

define newline


endef

# The package of a stage file: kv/engine/tests/stage_1a.rs -> tinykv-engine
package = tinykv-$(notdir $(patsubst %/tests/,%,$(dir $(1))))

define stage_rule
.PHONY: project$(1)
project$(1):
	$(foreach file,$(filter %/stage_$(1).rs,$(STAGE_FILES)),$(LAUNCH_SUITE) $(CARGO) test --package $(call package,$(file)) --test stage_$(1) $(BUILD_$(1)) $$(ARGS)$(newline)	)
endef
$(foreach stage,$(STAGES),$(eval $(call stage_rule,$(stage))))

# project2 runs the stages 2aa, 2ab, ... 2c; project2a those that begin with 2a.
define group_rule
.PHONY: project$(1)
project$(1): $(addprefix project,$(filter-out $(1),$(filter $(1)%,$(STAGES))))
endef
GROUPS := $(foreach n,0 1 2 3 4 5,$(n) $(n)a $(n)b $(n)c)
GROUPS_HERE := $(foreach group,$(GROUPS),$(if $(filter-out $(group),$(filter $(group)%,$(STAGES))),$(group)))
$(foreach group,$(GROUPS_HERE),$(eval $(call group_rule,$(group))))
