# ZkEnsemble: `make quickstart` to see it run, `make test` to prove it.
# Both install what a fresh Debian-like machine lacks, and say so. Everything fetched stays under ~/.cache/zkensemble.

SHELL := /bin/bash
TARGET := $(or $(CARGO_TARGET_DIR),target)
PATH := $(HOME)/.cargo/bin:$(PATH)
export PATH
CARGO ?= cargo
SETUP := tests/harness/setup.sh
RUN_TESTS := python3 tests/harness/run_tests.py

# Seconds of measurement in each pass of the benchmark.
BENCH_SECS ?= 10

# The programs build on any Linux with Rust, and the images need Debian's tools. Other systems use a container. CONTAINER=1 or 0 decides instead.
has = $(shell PATH="$(PATH)" command -v $(1))
IS_DEBIAN := $(call has,apt-get)
HAS_TOOLS := $(and $(filter Linux,$(shell uname -s)),$(call has,cargo),$(call has,cc),$(call has,pkg-config))
PROGRAMS_IN_CONTAINER := $(filter 1,$(or $(CONTAINER),$(if $(IS_DEBIAN)$(HAS_TOOLS),0,1)))
IMAGES_IN_CONTAINER := $(filter 1,$(or $(CONTAINER),$(if $(IS_DEBIAN),0,1)))

.DEFAULT_GOAL := help
.PHONY: help quickstart demo programs check test test-full test-release e2e acceptance deploy release publish image site package bench profile generate fmt deny advisories setup build clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-13s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)

ifdef PROGRAMS_IN_CONTAINER
quickstart demo:
	@exec packaging/container.sh $@
else
quickstart: programs ## a three-member ensemble on this machine, until Ctrl-C
	@exec $(TARGET)/debug/zk-operator local examples/three-members.yaml --server-binary $(TARGET)/debug/zk-server

demo: programs ## restarts a throw-away ensemble and corrupts a disk beside a writer, then counts the lost writes
	@exec packaging/demo.sh $(TARGET)/debug
endif

programs: setup-build
	@[ -x $(TARGET)/debug/zk-operator ] || echo "building the programs, once: 3 to 8 minutes on two cores"
	@$(CARGO) build --locked -p zk-server -p zk-operator -p zk-cli --bin zk-server --bin zk-operator --bin kubectl-zk --bin zk-cli

check: ## the quick gate: format, lints, unit tests, the planner, a short run of the simulator
	@$(SETUP) check
	@$(RUN_TESTS) check

test: ## every claim once: the above, real clients, Java members, the operator on Kubernetes
	@$(SETUP) test
	@$(RUN_TESTS) test

test-full: ## the above, all suites of other projects, all of Kubernetes, long sweeps; AREA=server runs one area
	@$(SETUP) full
	@$(RUN_TESTS) full --area="$(AREA)"

test-release: ## a release, and each way to install it; leaves its files in target/tested
	@$(SETUP) release-tests
	@$(RUN_TESTS) release

e2e: ## the operator and the server on a real Kubernetes; E2E_KEEP=1 leaves it up
	@$(SETUP) e2e && $(SETUP) prometheus
	@$(RUN_TESTS) full --only k8s,k8s_alone

acceptance: build ## suites of other projects against both servers; ACCEPTANCE="--only kazoo --server ours" runs a part
	@$(SETUP) acceptance
	@ZK_SERVER_BIN=$(TARGET)/release/zk-server python3 tests/clients/acceptance/run.py $(ACCEPTANCE)

deploy: ## the operator and an ensemble in kubectl's cluster: one of kind (RELEASE=1 optimises), or any with REGISTRY=HOST/PATH
ifdef IMAGES_IN_CONTAINER
	@packaging/container.sh check
	@command -v python3 >/dev/null || { echo "error: install Python 3.11 or later, and run this again" >&2; exit 1; }
	@CONTAINER=1 packaging/release.py deploy
else
	@! command -v python3 >/dev/null || packaging/release.py check-cluster
	@$(SETUP) deploy
	@CONTAINER=0 packaging/release.py deploy
endif

release: ## images, chart, install.yaml, packages, the plugin, checksums and SBOMs, in target/dist
	@$(SETUP) release
	@packaging/release.py release

publish: ## the above, then pushes images and chart to REGISTRY=HOST/PATH and signs them with COSIGN_KEY; DIST=DIR builds nothing
	@$(SETUP) release
	@packaging/release.py publish

image: ## images of server and operator for this machine, as archives in target/images
	@$(SETUP) image
	@packaging/release.py image
	@[ ! -e "$$(tests/harness/cluster/cluster.py kubeconfig)" ] || tests/harness/cluster/cluster.py load-image $(TARGET)/images/*.tar

site: ## the manual as a web site with search, in target/site
	@$(SETUP) site
	@. tests/harness/common.sh && "$$ZKE_CACHE/mdbook-$$MDBOOK_VERSION/bin/mdbook" build

package: build ## a Debian package and a tar archive of the server, with upstream's scripts
	@python3 packaging/package.py --binaries $(TARGET)/release --output $(TARGET)/packages

bench: setup-bench ## our server beside the Java server; writes the published tables
	@. tests/harness/common.sh && "$$VENV_DIR/bin/python" bench/bench.py --secs $(BENCH_SECS)

profile: ## records the profile with which release builds are optimised
	@$(SETUP) profile
	@. tests/harness/common.sh && python3 bench/bench_profile.py "$$PROFDATA_DIR/bin/llvm-profdata"

generate: ## renew the generated files: the CRDs, the reference pages, and the tables of settings and benchmarks
	@$(SETUP) check
	@tests/repo/generate.sh

fmt: ## rewrite the sources in the project's format
	@$(SETUP) check
	$(CARGO) fmt --all
	@. tests/harness/common.sh && "$$VENV_DIR/bin/python" -m ruff format --no-cache tests bench packaging

deny: ## licences, duplicate crates and sources of the dependencies
	@$(SETUP) deny
	@. tests/harness/common.sh && "$$VENV_DIR/bin/python" -m pytest -q tests/repo/lints -k licences

advisories: ## known vulnerabilities of the dependencies; it fetches RustSec's database
	@$(SETUP) deny
	@. tests/harness/common.sh && "$$DENY_DIR/bin/cargo-deny" --all-features --workspace check advisories

setup: ## install what the tests need
	@$(SETUP) test

build: setup-build ## the programs, optimised
	CARGO="$(CARGO)" packaging/profile/cargo.sh build --release --locked -p zk-server -p zk-operator -p zk-cli

.PHONY: setup-build setup-bench
setup-build:
	@$(SETUP) build

setup-bench:
	@$(SETUP) bench

clean: ## remove what was built; the cache of fetched things stays
	$(CARGO) clean
