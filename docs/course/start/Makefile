# `make` lists what can be done. Every target fails when something in it fails.

CARGO ?= cargo
# More arguments: for a suite the name of a test, as in `make project1a ARGS=a_merge`
ARGS ?=
# A suite's failures are cut to a screen; FULL=1 shows all output.
LAUNCH_SUITE = $(if $(FULL),,$(CARGO) run --quiet --package tinykv-launcher -- suite)
# 1a needs only half of the engine.
BUILD_1a = --no-default-features

.DEFAULT_GOAL := help
.PHONY: help progress watch run cluster book

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  %-12s %s\n", $$1, $$2 }' Makefile docs/course/stages.mk
	@$(foreach stage,$(STAGES),printf '  %-12s %s\n' 'project$(stage)' \
	  "$$(sed -n '1s|^[^:]*: *||p' $(firstword $(filter %/stage_$(stage).rs,$(STAGE_FILES))))";)

progress: ## run all suites, and say how far you are
	$(CARGO) course progress

watch: ## run the suite of your stage whenever you save a file
	$(CARGO) course watch

run: ## build and start your store in ./data
	$(CARGO) run --release --package tinykv-server -- --path data $(ARGS)

cluster: ## build and start a cluster of 3 of your stores in ./cluster
	$(CARGO) build --release --package tinykv-server --package tinykv-client
	target/release/tinykv cluster start --without-scheduler --nodes 3 $(ARGS)

book: ## build the book into docs/book/book (needs mdbook: cargo install --locked mdbook)
	mdbook build docs/book

include docs/course/stages.mk
