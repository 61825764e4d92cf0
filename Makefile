# `make` alone lists the targets.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.ONESHELL:
.DEFAULT_GOAL := help
.PHONY: help root packages build install cluster demo test test-all soak bench book dist clean-cluster

CLUSTER := tests/cluster/cluster

help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' Makefile

root:
	@$(CLUSTER) check root

packages: ## install what building and testing need (Debian, as root)
	@tests/packages all

build: ## the plugin, target/release/kubectl-stateful
	@cargo build --locked --release

install: ## the plugin and its completion: through krew if you have it, or else into ~/.local/bin; PREFIX=DIR: into DIR/bin
	@scripts/install

cluster: ## build and start a Kubernetes cluster on this machine, named stateful
	@$(CLUSTER) check
	$(CLUSTER) build
	$(CLUSTER) image build all
	$(CLUSTER) up
	echo "next: eval \"\$$($(CLUSTER) env)\""

CONTEXT := # from the command line only, never from the environment
demo: ## recorded screens after a few minutes, then a live PostgreSQL; CONTEXT=NAME: on that cluster instead of one on this machine
	@demo/run '$(CONTEXT)'

test: ## lints, unit tests, scenes and the core of the script and live tests; without root or Debian, what needs neither
	@tests/all core

PART := # from the command line only
test-all: root ## the same with all script and live tests; PART=1/7 to PART=7/7: in parts of under an hour
	@tests/all all $(PART)

SEED := # from the command line only
ROUNDS := 14
soak: root ## random jobs with random faults and blind spots, 36 in each round; SEED=N: from that seed on, instead of a new one; ROUNDS=N
	@tests/soak $(ROUNDS) $(SEED)

bench: ## measure the plugin against kubectl and the engines' own tools: 30,000 pods, probes, scale-downs, switchovers, migrations
	@tests/bench/commands
	tests/bench/run
	tests/bench/probes
	tests/bench/promote
	tests/bench/restart
	EXCHANGE=1 tests/bench/restart
	EXCHANGE=1 PROBES=slow tests/bench/restart 3
	tests/bench/exchange
	tests/bench/pooler
	tests/bench/rebuild
	tests/bench/migrate
	tests/bench/in-use
	tests/bench/mover

book: ## the documentation as a website, in target/book
	@scripts/tool mdbook build

dist: ## the release archive of this machine's platform and the krew manifest, in dist
	@PROFILE=$${PROFILE:-dist} scripts/dist

clean-cluster: ## stop every cluster and remove its data; caches stay
	@$(CLUSTER) clean
