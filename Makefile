# Everything a developer types. Each target installs the system packages that it needs, through `tools/setup.sh`.
SHELL := /bin/bash
BUILD := .build/release
PREFIX := /usr/local
DIST := dist
LAST_RELEASE := 66e21a5c
PYTHON := .build/python/bin/python
HARNESS := PYTHONPATH=Benchmarks $(PYTHON) -B
# swift-format opens all its files at once, and an ordinary user may have 1,024 open.
SWIFT_FILES := Package.swift Sources Tests
SWIFT_FORMAT := $(if $(SWIFT_FILES),find $(SWIFT_FILES) -name '*.swift' -print0 | xargs -0 -n 500 swift format,true)
# Exclusive access is checked in the tests; checking it here costs 6 % and finds nothing new.
# Swift's runtime is linked in: the program runs where no toolchain is.
# More jobs than processors: else the longest chain of modules, which begins with NIO, is taken up last, and ends alone.
SWIFT_BUILD := swift build -c release --jobs $(shell expr $$(nproc) + 4) --static-swift-stdlib -Xswiftc -enforce-exclusivity=unchecked

# `make test` has one configuration for the program, the simulator and the tests: optimized, with every check on.
TESTED := .build/$(if $(COVERAGE),covered,tested)/release
TESTED_BUILD := swift build -c release --jobs $(shell expr $$(nproc) + 2) --scratch-path $(TESTED:/release=) \
	-debug-info-format none -Xswiftc -enable-testing

# The counters live in mapped files (%c), so that killed nodes count too. Each program's processes share a few (%9m).
PROFILES := .build/profiles
ifdef COVERAGE
TESTED_BUILD += $(addprefix -Xswiftc ,-profile-generate -profile-coverage-mapping -Xllvm -runtime-counter-relocation)
export LLVM_PROFILE_FILE := $(abspath $(PROFILES))/%9m%c.profraw
endif

# After an edit, a debug build is quicker. Backtraces name functions even without debug information.
DEBUG_FLAGS ?= -debug-info-format none -Xswiftc -index-ignore-system-modules
DEBUG_BUILD ?= swift build $(DEBUG_FLAGS)

# A first build is quickest if it compiles each module as a whole, which SwiftPM does only in its release configuration.
QUICK := .build/quick/release
QUICK_BUILD := swift build -c release --scratch-path $(QUICK:/release=) -debug-info-format none \
	-Xswiftc -Onone -Xswiftc -no-emit-module-separately-wmo

# BINARY names a program to run instead of building one. Otherwise a target takes the debug build or the optimized one.
DEBUG_PROGRAM := $(or $(BINARY),.build/debug/kintsugi)
FAST_PROGRAM := $(or $(BINARY),$(BUILD)/kintsugi)
$(if $(BINARY),$(if $(wildcard $(BINARY)),,$(error BINARY names no file: $(BINARY))))
NEEDS_DEBUG := $(if $(BINARY),,debug-build)
NEEDS_FAST := $(if $(BINARY),,build)

# Each stage has a thousand ports of its own, from BASE_PORT on. All are below the kernel's ephemeral ports.
BASE_PORT ?= 20000
LANES ?= 3
STRATEGIES := $(or $(STRATEGY),consensus in-sync primary-backup)
WITH_PROGRAM := KINTSUGI='$(abspath $(DEBUG_PROGRAM))' BASE_PORT=$(BASE_PORT)
TESTS_IN := .build/debug
TEST_RUNNER := kintsugiPackageTests.xctest --testing-library swift-testing
SWIFT_TEST = $(TESTS_IN)/$(TEST_RUNNER) --no-parallel
PYTEST := $(PYTHON) -B -m pytest --quiet -rfEs
STAGES := $(PYTHON) tools/test/stages.py
SUBMAKE := $(MAKE) --no-print-directory

.PHONY: help check test long demo build install setup lint format clean package release workflows docs example containers
.PHONY: quick-build test-setup check-swift check-python check-quick-python
.PHONY: coverage debug-build test-build tested-build units processes simulation seeds console backups postgres differential fuzz fuzz-ports
.PHONY: applications apps clients drill drill-broken rot kills alter eviction soak ledger-soak postgres-soak leases pauses zones upgrade bench bars peers scale figures

help:
	@echo "make check        lint and test the modules with uncommitted changes, or with changes SINCE=COMMIT"
	@echo "                  ONLY=SwiftSuite, Tests/Python/Folder or test_name selects tests instead"
	@echo "make test         run everything that must pass before a change lands (LANES=$(LANES) stages at a time)"
	@echo "make long         run the remaining tests, the fuzzers and the soaks; takes hours (MINUTES), and needs root"
	@echo "make demo         inject faults into three local nodes under load (STAY=1 leaves them running)"
	@echo "make quick-build  build the demo's and the tutorial's binary without optimization, $(QUICK)/kintsugi"
	@echo "make build        build the optimized binary, $(BUILD)/kintsugi"
	@echo "make install      install the binary in PREFIX/bin (/usr/local); it runs without Swift"
	@echo "make setup        install what the README and the tutorial need: the build's libraries, PostgreSQL, and four clients"
	@echo "make test-setup   install what the tests need too, such as Redis, PostgreSQL, Chromium and Prometheus"
	@echo
	@echo "Targets that start nodes or make packages take the program in BINARY=PATH, except drill-broken and example."
	@echo
	@echo "Parts of make test"
	@echo "  units           the unit tests"
	@echo "  simulation      the simulator's tests (ONLY=Suite)"
	@echo "  processes       all but the simulator's tests"
	@echo "  console         the console, probes and metrics, in Chromium and with promtool, HAProxy and schemathesis"
	@echo
	@echo "Parts of make long"
	@echo "  newer-postgres  space upgrade and failover slots, with PostgreSQL 18 from conda-forge or in NEWER_POSTGRES=DIR"
	@echo "  systemd         run the package under a real systemd, in a guest of user-mode-linux (needs root)"
	@echo "  backups         all tests of backups, such as the loss of every disk under load"
	@echo "  postgres        all tests of stock PostgreSQL; postgres-soak runs 100 kills and 100 mixed faults (needs root)"
	@echo "  sweeps-1 to -3  the simulator's tests with all their seeds"
	@echo "  seeds           simulate 3,000 fresh seeds with drawn options (SEED, COUNT)"
	@echo "  differential    compare the replies to 1,000,000 random requests with redis-server (SEED)"
	@echo "  fuzz            fuzz each parser for 5 minutes (FUZZ_SECONDS, FUZZ_SEED, ONLY=Suite)"
	@echo "  fuzz-ports      send valid requests to every client port for 30 minutes (SECONDS, FUZZ_SEED, ONLY=port, PACE)"
	@echo "  drill           the smoke drill; drill-broken checks that it convicts a planted bug 10 times"
	@echo "  rot             corrupt a stopped node's files 100 times, and check the repair"
	@echo "  kills           kill a leader 100 times under each strategy, and count lost writes (STRATEGY)"
	@echo "  alter           change a space's strategy 100 times under load, and count lost writes"
	@echo "  leases          pause and cut off a leader that reads by lease 100 times, and look for stale reads (needs root)"
	@echo "  pauses          meet idle and busy in-sync and primary-backup caches with each fault of one node (needs root)"
	@echo "  eviction        write ten times max-memory to an evicting cache, through leader kills (STRATEGY, MIB=128)"
	@echo "  zones           grow a cluster under load from 3 to 9 nodes, kill a zone, and shrink it to 5"
	@echo "  soak            meet every kind with every fault, and check the verdict (STRATEGY, MINUTES; needs root)"
	@echo "  ledger-soak     compare the ledger with 100 short faults under each strategy (STRATEGY, COUNT; needs root)"
	@echo "  applications    take Gitea, Wagtail, MediaWiki and Redmine through faults (ONLY, ROUTES, FAULTS, RATE; needs root)"
	@echo "  apps            run Celery, RQ and others while nodes are killed (SECONDS=600: ten minutes each)"
	@echo "  clients         kill the node of each Sentinel, Cluster, SQL and S3 client 10 times (FAULT=silent, cut-off)"
	@echo "  upgrade         test a rolling upgrade under load (FROM=commit or binary)"
	@echo "  example         build the library's example outside the checkout, and kill its nodes"
	@echo "  docs            build the libraries' API reference with DocC"
	@echo
	@echo "Packages, measurements and style"
	@echo "  package         write a Debian package and a tarball to dist/"
	@echo "  release         the same under the release's number alone, with their checksums"
	@echo "  workflows       check the GitHub Actions workflows (needs actionlint)"
	@echo "  containers      check the container files, and run their command lines in namespaces (needs root)"
	@echo "  figures         measure the manual's figures in ten minutes, and write them (ONLY=section, ROUNDS, RESUME=1; needs root)"
	@echo "  bench           compare throughput and latency with Redis"
	@echo "  peers           compare with PostgreSQL, Valkey (VALKEY=PATH) and a minimal log, and count instructions (ONLY=ROW)"
	@echo "  bars            measure the cache's failover, throughput, memory and restart time"
	@echo "  scale           measure restarts, failovers, backups and more at two sizes (ONLY=kind, FRACTION=0.1, IDLE=seconds)"
	@echo "  coverage        report the lines that runs with COVERAGE=1 have reached (ONLY=path lists the others)"
	@echo "  lint, format    check the code's style and the manual's links; format the Swift code"

build:
	@tools/setup.sh build
	@echo "building (the first time takes some minutes)"
	@$(SWIFT_BUILD) --product kintsugi
	@tools/stamp.sh $(BUILD)/kintsugi

install: build
	install -D -m 755 $(BUILD)/kintsugi $(DESTDIR)$(PREFIX)/bin/kintsugi

package: $(NEEDS_FAST)
	@tools/setup.sh package
	packaging/build.sh '$(FAST_PROGRAM)' '$(DIST)'

release: $(NEEDS_FAST)
	@tools/setup.sh package
	RELEASE=1 packaging/build.sh '$(FAST_PROGRAM)' '$(DIST)'

workflows:
	actionlint

backups: test-setup $(NEEDS_DEBUG) $(PYTHON)
	$(WITH_PROGRAM) $(PYTEST) Tests/Python/Backups

containers: $(NEEDS_FAST) $(PYTHON)
	hadolint packaging/containers/Containerfile
	docker-compose --file packaging/containers/compose.yaml config --quiet
	kubernetes-validate --strict packaging/containers/kubernetes.yaml packaging/containers/kubernetes-proxy.yaml
	unshare --net --pid --fork --mount-proc env $(HARNESS) packaging/containers/check.py '$(FAST_PROGRAM)'

setup:
	@tools/setup.sh tutorial

test-setup:
	@tools/setup.sh tests

# In a fresh clone it does not wait for the optimiser, which takes most of a build.
ifeq ($(BINARY)$(wildcard $(BUILD)/kintsugi),)
demo:
	@echo "building without optimisation (some minutes); after 'make build' the demo shows the program at its real speed"
	@$(SUBMAKE) --silent quick-build
	@$(QUICK)/kintsugi demo $(if $(STAY),--stay)
else
demo: $(NEEDS_FAST)
	@'$(FAST_PROGRAM)' demo $(if $(STAY),--stay)
endif

applications: $(NEEDS_FAST) $(PYTHON)
	@tools/setup.sh package
	@tools/setup.sh applications
	@test -x .build/applications/wagtail/bin/python || python3 -m venv .build/applications/wagtail
	@.build/applications/wagtail/bin/pip install --quiet --disable-pip-version-check --requirement tools/applications/requirements.txt
	PYTHONPATH=Benchmarks:tools:tools/upgrade $(PYTHON) -B -m applications --kintsugi '$(FAST_PROGRAM)' \
		--from '$(or $(FROM),$(LAST_RELEASE))' $(if $(FROM_BUILD),--from-build '$(FROM_BUILD)') \
		$(if $(ONLY),--applications $(ONLY)) $(if $(ROUTES),--routes $(ROUTES)) $(if $(FAULTS),--faults $(FAULTS)) \
		--rate $(or $(RATE),1) --rounds $(or $(ROUNDS),1)

# The frameworks have a Python of their own, outside the system's; arq wants an older redis-py than the others.
apps: $(NEEDS_FAST)
	@tools/setup.sh apps
	@test -x .build/apps/bin/python || python3 -m venv .build/apps
	@.build/apps/bin/pip install --quiet --disable-pip-version-check --requirement Examples/apps/requirements.txt
	@test -d .build/apps/arq || .build/apps/bin/pip install --quiet --disable-pip-version-check --no-warn-conflicts --target .build/apps/arq arq
	@.build/apps/bin/python Examples/apps/run.py --kintsugi '$(FAST_PROGRAM)' --seconds $(or $(SECONDS),30)

clients: $(NEEDS_FAST)
	@tools/setup.sh clients
	@test -x .build/clients/bin/python || python3 -m venv .build/clients
	@.build/clients/bin/pip install --quiet --disable-pip-version-check --requirement tools/clients/requirements.txt
	PYTHONPATH=Benchmarks .build/clients/bin/python -B tools/clients/run.py --kintsugi '$(FAST_PROGRAM)' \
		--fault $(or $(FAULT),dead) --rounds $(or $(ROUNDS),10) $(if $(ONLY),--only $(ONLY))

quick-build:
	@tools/setup.sh build
	$(QUICK_BUILD) --product kintsugi

debug-build:
	@tools/setup.sh build
	$(DEBUG_BUILD) --product kintsugi

test-build: test-setup
	$(DEBUG_BUILD) --build-tests

tested-build: test-setup
	$(TESTED_BUILD) --build-tests

# A Python test is selected by its path or its name, and a Swift test by a regular expression.
PYTHON_PATHS := $(filter Tests/% ./Tests/%,$(ONLY))
ifneq ($(PYTHON_PATHS)$(filter test_%,$(ONLY)),)
check: lint check-python
else ifneq ($(ONLY),)
check: lint check-swift
else
check: $(PYTHON)
	@$(PYTHON) -B tools/test/affected.py $(SINCE:%=--since %) --make $(SUBMAKE)
endif

check-swift: test-build
	$(WITH_PROGRAM) $(SWIFT_TEST) --filter '$(ONLY)'

# A selection of which every test is skipped has not passed.
check-python: test-setup $(NEEDS_DEBUG) $(PYTHON)
	set -o pipefail; $(WITH_PROGRAM) $(PYTEST) $(or $(PYTHON_PATHS),Tests/Python -k '$(ONLY)') | awk '{ print } END { exit !/ passed/ }'

# pytest exits with 5 if the files have only long tests.
check-quick-python: test-setup $(NEEDS_DEBUG) $(PYTHON)
	$(WITH_PROGRAM) $(PYTEST) -m 'not long' $(PATHS) || test $$? = 5

# Runs the stages that $(1) leads to, also past a failure, and then reports on all of them.
define run-stages
	@rm -rf $(LOGS)
	@$(SUBMAKE) --keep-going $(1); status=$$?; $(STAGES) $(LOGS) report && exit $$status
endef
LOGS = .build/logs/$(RUN)
export RUN

test processes units long: RUN = $@
test: test-setup $(PYTHON)
	$(call run-stages,lanes BESIDE=stage-simulation)

processes: test-setup $(PYTHON)
	$(call run-stages,lanes)

units: test-build $(PYTHON)
	$(call run-stages,--jobs $(LANES) $(UNIT_STAGES:%=stage-%) IS_BUILT=1)

long: test-setup $(PYTHON)
	@$(PYTHON) -B tools/test/long.py $(LOGS) $(MINUTES:%=--minutes %) --stages $(LONG_STAGES) --make $(SUBMAKE) MINUTES=

# Lanes are processes, because these tests block their threads. The simulator gets one more: it knows no real time, and
# takes what the others leave of the processors. Without MAKEFLAGS, this make has job slots of its own.
.PHONY: lanes
lanes:
	@MAKEFLAGS= $(SUBMAKE) --keep-going --jobs $$(($(LANES) + $(words $(BESIDE)))) TESTS_IN=$(TESTED) \
		stage-test-build $(BESIDE) $(TEST_STAGES:%=stage-%)

# The longest come first. Every suite and every folder is in exactly one stage; a new one falls to `commands`, `units`
# or `scripts`. Suites that depend on timeouts share a stage, and so never run beside each other. `commands` has all that
# use the program's default ports.
TIMING_SUITES := ForgetfulDisk|InSync|Incident|LongScript|Mount|Network|PartialFault|PrimaryBackup|SickDisk|SpaceJob
MEMBERSHIP_SUITES := ChunkRecovery|LostDisk|NodeCommand|PageRot|PlacementCommand|Quarantine|Twin
process-suites = ^KintsugiCommandTests\.($(1))Tests/
SERVER_MODULES := ^(DatabaseTests|RedisServerTests|S3ServerTests)\.
MODEL_MODULES := ^(FormatsTests|LinearizabilityTests|ReplicationTests)\.
SIMULATOR_SUITES := ^SimulationTests\.(?!CounterTests)
NOT_UNITS := ^KintsugiCommandTests\.|$(SIMULATOR_SUITES)
QUICK_PYTEST = $(PYTEST) --durations 0 -m 'not long'

UNIT_STAGES := models units servers
SWIFT_STAGES := timing membership commands $(UNIT_STAGES)
PYTHON_STAGES := backups scripts postgres manual
TEST_STAGES := $(SWIFT_STAGES) $(PYTHON_STAGES)

stage-timing: BLOCK = 0
stage-timing: COMMAND = $(SWIFT_TEST) --filter '$(call process-suites,$(TIMING_SUITES))'
stage-membership: BLOCK = 1
stage-membership: COMMAND = $(SWIFT_TEST) --filter '$(call process-suites,$(MEMBERSHIP_SUITES))'
stage-commands: BLOCK = 2
stage-commands: COMMAND = $(SWIFT_TEST) --filter '^KintsugiCommandTests\.' \
	--skip '$(call process-suites,$(TIMING_SUITES)|$(MEMBERSHIP_SUITES))'
stage-backups: BLOCK = 3
stage-backups: COMMAND = $(QUICK_PYTEST) Tests/Python/Backups
# The recorded data directories have the ports from 24000 in them.
stage-manual: BLOCK = 4
stage-manual: COMMAND = $(SUBMAKE) manual BINARY=$(PROGRAM_COPY)
stage-postgres: BLOCK = 5
stage-postgres: COMMAND = $(QUICK_PYTEST) Tests/Python/Postgres Tests/Python/Console
stage-scripts: BLOCK = 6
stage-scripts: COMMAND = $(QUICK_PYTEST) Tests/Python $(addprefix --ignore Tests/Python/,Backups Postgres Console)
stage-units: BLOCK = 7
stage-units: COMMAND = $(SWIFT_TEST) --skip '$(NOT_UNITS)|$(SERVER_MODULES)|$(MODEL_MODULES)'
stage-servers: BLOCK = 8
stage-servers: COMMAND = $(SWIFT_TEST) --filter '$(SERVER_MODULES)'
stage-models: BLOCK = 9
stage-models: COMMAND = $(SWIFT_TEST) --filter '$(MODEL_MODULES)'

# The Python stages start as soon as the program is built. They run a copy, which building the tests cannot replace.
PROGRAM_COPY = $(LOGS)/kintsugi
.PHONY: $(TEST_STAGES:%=stage-%) stage-build stage-test-build stage-simulation manual
$(PYTHON_STAGES:%=stage-%): stage-build
$(SWIFT_STAGES:%=stage-%): $(if $(IS_BUILT),,stage-test-build)
$(TEST_STAGES:%=stage-%): stage-%:
	@$(STAGES) $(LOGS) run $* env MAKEFLAGS= KINTSUGI='$(abspath $(PROGRAM_COPY))' \
		BASE_PORT=$$(($(BASE_PORT) + 1000 * $(BLOCK))) $(COMMAND)

stage-build:
	@$(STAGES) $(LOGS) run build $(if $(BINARY),true,$(TESTED_BUILD) --product kintsugi)
	@cp '$(or $(BINARY),$(TESTED)/kintsugi)' $(PROGRAM_COPY)

stage-test-build: stage-build
	@$(STAGES) $(LOGS) run --idle test-build $(TESTED_BUILD) --build-tests

stage-simulation: stage-test-build
	@$(STAGES) $(LOGS) run --idle simulation $(TESTED)/$(TEST_RUNNER) --filter '$(SIMULATOR_SUITES)'

SLOW_STAGES := slow-backups slow-postgres slow-mounts slow-scripts
SWEEP_STAGES := sweeps-1 sweeps-2 sweeps-3
LONG_STAGES := $(SLOW_STAGES) $(SWEEP_STAGES) systemd newer-postgres seeds differential fuzz fuzz-ports drill drill-broken rot alter leases pauses \
	eviction zones $(foreach soak,kills soak ledger-soak postgres-soak,$(STRATEGIES:%=$(soak)-%)) applications apps \
	clients upgrade example docs
long-upgrade: export FROM ?= $(LAST_RELEASE)
long-%:
	@$(STAGES) $(LOGS) run $* $(SUBMAKE) $*

FAST_PYTEST := KINTSUGI='$(abspath $(FAST_PROGRAM))' BASE_PORT=$(BASE_PORT) $(PYTEST) --durations 0
.PHONY: $(SLOW_STAGES) systemd newer-postgres
slow-backups: PATHS = Tests/Python/Backups
slow-postgres: PATHS = Tests/Python/Postgres
slow-mounts: PATHS = Tests/Python/Mounts
slow-scripts: PATHS = Tests/Python $(addprefix --ignore Tests/Python/,Backups Postgres Mounts Deploy/test_systemd.py)
$(SLOW_STAGES): test-setup $(NEEDS_FAST) $(PYTHON)
	@tools/setup.sh frameworks
	$(FAST_PYTEST) -m long $(PATHS)

systemd: test-setup $(NEEDS_FAST) $(PYTHON)
	@tools/setup.sh systemd
	$(FAST_PYTEST) Tests/Python/Deploy/test_systemd.py

# Debian's PostgreSQL has no failover slots, and nothing to upgrade to. PostgreSQL's user has to reach the programs.
NEWER := $(or $(NEWER_POSTGRES),$(abspath .build/postgres/bin))
newer-postgres: test-setup $(NEEDS_FAST) $(PYTHON)
	@test -n '$(NEWER_POSTGRES)' -o -x '$(NEWER)/postgres' || micromamba create -qy -p '$(NEWER:/bin=)' -c conda-forge postgresql=18
	NEWER_POSTGRES='$(NEWER)' $(FAST_PYTEST) Tests/Python/Postgres/test_upgrade.py Tests/Python/Backups/test_restore_faults.py -k 'upgrade or newer'
	POSTGRES_BIN='$(NEWER)' $(FAST_PYTEST) Tests/Python/Postgres/test_streams.py Tests/Python/Postgres/test_handovers.py \
		Tests/Python/Postgres/test_applications.py

manual: $(NEEDS_DEBUG) $(PYTHON)
	$(PYTHON) tools/manual/reference.py --kintsugi '$(DEBUG_PROGRAM)' --check
	BASE_PORT=$(BASE_PORT) $(PYTHON) tools/manual/follow.py --kintsugi '$(DEBUG_PROGRAM)'
	$(HARNESS) tools/upgrade/stored.py --kintsugi '$(DEBUG_PROGRAM)'

coverage: $(PYTHON)
	@$(PYTHON) -B tools/test/coverage.py $(PROFILES) '$(or $(BINARY),.build/covered/release/kintsugi)' $(ONLY)

simulation: tested-build
	$(TESTED)/$(TEST_RUNNER) --filter '$(SIMULATOR_SUITES)$(ONLY:%=.*(%))'

# The same with all seeds, in parts by the suites' initials.
.PHONY: $(SWEEP_STAGES)
sweeps-1: INITIALS = A-C
sweeps-2: INITIALS = D-P
sweeps-3: INITIALS = ^A-P
$(SWEEP_STAGES): tested-build
	SIMULATION_SEEDS=all $(TESTED)/$(TEST_RUNNER) --filter '$(SIMULATOR_SUITES)[$(INITIALS)]'

seeds:
	@tools/setup.sh build
	$(TESTED_BUILD) --product seeds
	$(TESTED)/seeds --draw $(or $(SEED),$(shell date +%s)000) $(or $(COUNT),3000)

differential fuzz: TESTS_IN = $(TESTED)
differential: tested-build
	first=$(or $(SEED),$(shell date +%s)00); for seed in $$(seq $$first 2 $$((first + 18))); do \
		BASE_PORT=$(BASE_PORT) DIFFERENTIAL_SEED=$$seed $(SWIFT_TEST) --filter DifferentialTests || exit; \
	done

# Every suite whose name ends in FuzzTests, one after the other, each with 2 GiB of memory at most.
FUZZ_SECONDS ?= 300
FUZZ_SEED ?= $(shell date +%s)
fuzz: tested-build
	@suites=$$($(SWIFT_TEST) --list-tests | cut -d/ -f1 | grep 'FuzzTests$$' | grep -e '$(ONLY)' | sort -u); \
	test -n "$$suites" || { echo "no such suite" >&2; exit 1; }; \
	for suite in $$suites; do \
		FUZZ_SECONDS=$(FUZZ_SECONDS) FUZZ_SEED=$(FUZZ_SEED) prlimit --data=$$((2 << 30)) \
			$(SWIFT_TEST) --filter "^$$suite/" || exit; \
	done

fuzz-ports: $(NEEDS_FAST) $(PYTHON)
	PYTHONPATH=Benchmarks:tools $(PYTHON) -B -m fuzz --kintsugi '$(FAST_PROGRAM)' --base-port $(BASE_PORT) \
		--seed $(FUZZ_SEED) --seconds $(or $(SECONDS),1800) --pace $(or $(PACE),1) $(if $(ONLY),--ports $(ONLY))

# Some three minutes; each run is bounded by its own patience for each round.
rot: $(NEEDS_FAST)
	@timeout 1200 '$(FAST_PROGRAM)' drill rot --rounds 50
	@timeout 1200 '$(FAST_PROGRAM)' drill rot --rounds 50 --mode sectors

console: test-setup $(NEEDS_DEBUG) $(PYTHON)
	$(WITH_PROGRAM) $(PYTEST) Tests/Python/Console

drill: $(NEEDS_FAST)
	'$(FAST_PROGRAM)' drill run smoke --report .build/drill.html

# In a directory of its own, so that no other target picks up the broken binary. A timeout is no conviction.
drill-broken: test-setup
	PLANT_EARLY_REPLY=1 $(DEBUG_BUILD) --scratch-path .build/broken --product kintsugi
	for seed in $$(seq 10); do \
		.build/broken/debug/kintsugi drill run smoke --seed $$seed > .build/broken/verdict; \
		test $$? = 1 && grep -E '^redis-.*writes were (lost|missed)' .build/broken/verdict || exit; \
	done

kills: $(STRATEGIES:%=kills-%)
kills-%: $(NEEDS_FAST)
	@Benchmarks/kills.py --kintsugi '$(FAST_PROGRAM)' --strategy $*

# Some two minutes.
alter: $(NEEDS_FAST)
	@Benchmarks/alter.py --kintsugi '$(FAST_PROGRAM)'

postgres: test-setup $(NEEDS_DEBUG) $(PYTHON)
	$(WITH_PROGRAM) $(PYTEST) Tests/Python/Postgres

POSTGRES_SOAK = $(HARNESS) tools/soak/postgres.py --kintsugi '$(FAST_PROGRAM)'
postgres-soak: $(STRATEGIES:%=postgres-soak-%)
postgres-soak-%: test-setup $(NEEDS_FAST) $(PYTHON)
	$(POSTGRES_SOAK) --strategy $* --faults kill
	$(POSTGRES_SOAK) --strategy $*

eviction: $(NEEDS_FAST) $(PYTHON)
	for strategy in $(STRATEGIES); do \
		$(HARNESS) Benchmarks/eviction.py flood --kintsugi '$(FAST_PROGRAM)' --strategy $$strategy \
			--max-memory $(or $(MIB),128) $(if $(PORT),--base-port $(PORT)) || exit; \
	done

upgrade: test-setup $(if $(TO),,$(NEEDS_FAST)) $(PYTHON)
	$(if $(FROM),,$(error Name the old release: make upgrade FROM=COMMIT))
	$(HARNESS) tools/upgrade/rolling.py --from '$(FROM)' --kintsugi '$(or $(TO),$(FAST_PROGRAM))'

example: $(PYTHON)
	$(HARNESS) tools/manual/example.py

docs:
	@tools/setup.sh build
	$(TESTED_BUILD) --target KintsugiTesting
	@tools/manual/docc.sh $(TESTED)

figures: $(NEEDS_FAST) $(PYTHON)
	@tools/setup.sh figures
	@$(HARNESS) -m figures --kintsugi '$(FAST_PROGRAM)' $(if $(ONLY),--only $(ONLY)) $(if $(ROUNDS),--rounds $(ROUNDS)) \
		$(if $(KEYS),--keys $(KEYS)) $(if $(RESUME),--resume)

bench: $(NEEDS_FAST)
	@Benchmarks/bench.py --program '$(abspath $(FAST_PROGRAM))'

peers: $(NEEDS_FAST) $(PYTHON)
	$(HARNESS) Benchmarks/peers.py --kintsugi '$(FAST_PROGRAM)' $(if $(VALKEY),--valkey '$(VALKEY)') $(if $(ONLY),--only $(ONLY))

scale: $(NEEDS_FAST) $(PYTHON)
	@$(HARNESS) -m growth --kintsugi '$(FAST_PROGRAM)' --base-port $(BASE_PORT) $(if $(ONLY),--only $(ONLY)) \
		$(if $(FRACTION),--fraction $(FRACTION)) $(if $(IDLE),--idle $(IDLE)) $(if $(NO_BACKUPS),--no-backups)

bars: $(NEEDS_FAST)
	@Benchmarks/bars.py --program '$(abspath $(FAST_PROGRAM))'

# Every pair of a kind and a fault, and at least MINUTES, for each strategy. Needs root, for namespaces and mounts.
soak: $(STRATEGIES:%=soak-%)
soak-%: test-setup $(NEEDS_FAST) $(PYTHON)
	$(HARNESS) tools/soak/soak.py --kintsugi '$(FAST_PROGRAM)' --strategy $* --all-pairs --minutes $(or $(MINUTES),0)

# Short faults under a light load, so that `make -j3 ledger-soak` can run the strategies side by side.
LEDGER_FAULTS := cut-off deaf mute no-tcp no-large-packets broken-link freeze kill kill-two kill-all restart drain power-cut \
	new-disk full-disk frozen-disk hung-backends
ledger-soak: $(STRATEGIES:%=ledger-soak-%)
ledger-soak-%: test-setup $(NEEDS_FAST) $(PYTHON)
	$(HARNESS) tools/soak/soak.py --kintsugi '$(FAST_PROGRAM)' --strategy $* --count $(or $(COUNT),100) \
		--plain --seconds 2 4 --long-seconds 6 8 --load 0.5 --poll 10 \
		--kinds cache database postgres small-objects --faults $(LEDGER_FAULTS)

leases: test-setup $(NEEDS_FAST) $(PYTHON)
	$(HARNESS) tools/soak/leases.py --kintsugi '$(FAST_PROGRAM)'

pauses: test-setup $(NEEDS_FAST) $(PYTHON)
	$(HARNESS) tools/soak/pauses.py --kintsugi '$(FAST_PROGRAM)'

zones: $(NEEDS_FAST) $(PYTHON)
	$(HARNESS) tools/soak/zones.py --kintsugi '$(FAST_PROGRAM)' --rate $(or $(RATE),100)

$(PYTHON): tools/python/requirements.txt
	@tools/setup.sh python
	@python3 -m venv --copies .build/python
	@$@ -m pip install --quiet --disable-pip-version-check --requirement $< || { rm $@; exit 1; }

lint: $(PYTHON)
	@$(SWIFT_FORMAT) lint --strict --parallel
	@tools/python/lint.sh
	@$(PYTHON) tools/manual/links.py

format:
	@$(SWIFT_FORMAT) --in-place --parallel

clean:
	rm -rf .build
