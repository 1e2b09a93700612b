# Everything a developer types. `make setup` installs what the system lacks; the other targets call it for what they need.
SHELL := /bin/bash
BUILD := .build/release
PREFIX := /usr/local
PYTHON := .build/python/bin/python
HARNESS := PYTHONPATH=Benchmarks $(PYTHON) -B
SWIFT_FILES := Package.swift Sources Tests tools/simulator/Package.swift tools/simulator/Seeds
# Exclusive access is checked in the tests, which are built for debugging; checking it here costs 6 % and finds nothing new.
# Swift's runtime is linked in: the program runs where no toolchain is.
# More jobs than processors: else the longest chain of modules, which begins with NIO, is taken up last, and ends alone.
SWIFT_BUILD := swift build -c release --jobs $(shell expr $$(nproc) + 4) --static-swift-stdlib -Xswiftc -enforce-exclusivity=unchecked

.PHONY: upgrade example docs
.PHONY: help build install setup demo apps test units processes simulation differential fuzz soak rot kills alter bench bars lint format clean

help:
	@echo "make demo         inject faults into three local nodes under load (STAY=1 leaves them running)"
	@echo "make build        build the optimized binary, $(BUILD)/kintsugi"
	@echo "make install      install the binary in PREFIX/bin (/usr/local); it runs without Swift"
	@echo "make package      write a Debian package and a tarball to dist/"
	@echo "make backups      back up a cluster under load, delete its disks, restore it and compare"
	@echo "make containers   check the container files, and run their command lines in namespaces (needs root)"
	@echo "make apps         run Celery, RQ and others while nodes are killed (SECONDS=600: ten minutes each)"
	@echo "make clients      kill the node of each Sentinel, Cluster, SQL and S3 client 10 times (FAULT=silent, cut-off)"
	@echo "make test         run all tests"
	@echo "make simulation   run only the simulator's tests"
	@echo "make differential compare the replies to 1,000,000 random requests with redis-server"
	@echo "make fuzz         fuzz each parser for 5 minutes (FUZZ_SECONDS, FUZZ_SEED, ONLY=Suite)"
	@echo "make console      the console, probes and metrics, in Chromium and with promtool, HAProxy and schemathesis"
	@echo "make drill        the smoke drill; drill-broken checks that it convicts a planted bug 10 times"
	@echo "make rot          corrupt a stopped node's files 100 times, and check the repair"
	@echo "make kills        kill a leader 100 times under each strategy, and count lost writes"
	@echo "make alter        change a space's strategy 100 times under load, and count lost writes"
	@echo "make eviction     write ten times max-memory to an evicting cache, through leader kills (MIB=128)"
	@echo "make soak         run all protocols under mixed faults, for 20 minutes under each strategy"
	@echo "make zones        grow a cluster under load from 3 to 9 nodes, kill a zone, and shrink it to 5"
	@echo "make postgres     test stock PostgreSQL's repairs; postgres-soak runs 100 kills and 100 mixed faults (needs root)"
	@echo "make upgrade      test a rolling upgrade under load (FROM=commit or binary; TO=binary)"
	@echo "make example      build the library's example outside the checkout, and kill its nodes"
	@echo "make docs         build the libraries' API reference with DocC"
	@echo "make bench        compare throughput and latency with Redis"
	@echo "make bars         measure the cache's failover, throughput, memory and restart time"
	@echo "make lint format  check the code's style and the manual's links; format the Swift code"

build:
	@tools/setup.sh build
	@echo "building (the first time takes some minutes)"
	@$(SWIFT_BUILD) --product kintsugi
	@tools/stamp.sh $(BUILD)/kintsugi

install: build
	install -D -m 755 $(BUILD)/kintsugi $(DESTDIR)$(PREFIX)/bin/kintsugi

.PHONY: package
package: build
	@tools/setup.sh package
	packaging/build.sh $(BUILD)/kintsugi

.PHONY: backups
backups: setup $(PYTHON)
	swift build --product kintsugi
	$(HARNESS) -m pytest --quiet -p no:cacheprovider Tests/Backups

.PHONY: containers
containers: $(if $(BINARY),,build) $(PYTHON)
	hadolint packaging/containers/Containerfile
	docker-compose --file packaging/containers/compose.yaml config --quiet
	kubernetes-validate --strict packaging/containers/kubernetes.yaml
	unshare --net --pid --fork --mount-proc env $(HARNESS) packaging/containers/check.py '$(or $(BINARY),$(BUILD)/kintsugi)'

setup:
	@tools/setup.sh

# In a fresh clone it does not wait for the optimiser, which takes most of a build; `make test` goes on from what is built here.
ifeq ($(wildcard $(BUILD)/kintsugi),)
demo:
	@tools/setup.sh build
	@echo "building without optimisation (some minutes); after 'make build' the demo shows the program at its real speed"
	@swift build --product kintsugi
	@.build/debug/kintsugi demo $(if $(STAY),--stay)
else
demo: build
	@$(BUILD)/kintsugi demo $(if $(STAY),--stay)
endif

# The frameworks have a Python of their own, outside the system's; arq wants an older redis-py than the others.
apps: build
	@test -x .build/apps/bin/python || python3 -m venv .build/apps
	@.build/apps/bin/pip install --quiet --disable-pip-version-check --requirement Examples/apps/requirements.txt
	@test -d .build/apps/arq || .build/apps/bin/pip install --quiet --disable-pip-version-check --no-warn-conflicts --target .build/apps/arq arq
	@.build/apps/bin/python Examples/apps/run.py --kintsugi $(BUILD)/kintsugi --seconds $(or $(SECONDS),30)

.PHONY: clients
clients:
	@tools/setup.sh clients
	$(if $(BINARY),,swift build --product kintsugi)
	@test -x .build/clients/bin/python || python3 -m venv .build/clients
	@.build/clients/bin/pip install --quiet --disable-pip-version-check --requirement tools/clients/requirements.txt
	PYTHONPATH=Benchmarks .build/clients/bin/python -B tools/clients/run.py --kintsugi $(or $(BINARY),.build/debug/kintsugi) \
		--fault $(or $(FAULT),dead) --rounds $(or $(ROUNDS),10) $(if $(ONLY),--only $(ONLY))

# Built for debugging: every check is on. The process tests run the program that was built with them, one after the other. The
# simulator knows no real time: it takes what all of these leave of the processors. (Swift's tools undo `nice` where they may.)
test: setup
	@$(MAKE) --no-print-directory --jobs 2 --output-sync=line processes simulation NICE='chrt --idle 0'

processes: units $(PYTHON)
	$(PYTHON) tools/manual/reference.py --kintsugi .build/debug/kintsugi --check
	$(PYTHON) tools/manual/follow.py --kintsugi .build/debug/kintsugi
	$(HARNESS) tools/upgrade/stored.py --kintsugi .build/debug/kintsugi
	tools/swift-test.sh --skip-build --filter RedisServerTests
	tools/swift-test.sh --skip-build --no-parallel --filter KintsugiCommandTests
	$(HARNESS) -m pytest --quiet -p no:cacheprovider Tests/Quotas
	$(HARNESS) -m pytest --quiet -p no:cacheprovider Tests/Scale
	$(HARNESS) -m pytest --quiet -p no:cacheprovider Tests/Backups --ignore Tests/Backups/test_disaster.py -m 'not long'
	$(HARNESS) -m pytest --quiet -p no:cacheprovider Tests/Postgres/test_failover.py Tests/Postgres/test_damage.py -m 'not long'
	@$(MAKE) --no-print-directory console

# Two tests at a time. If all start at once, one that waits for a socket or a timer also waits minutes for a thread.
units:
	swift build --build-tests
	SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=2 \
		tools/swift-test.sh --skip-build --skip 'KintsugiCommandTests|SimulationTests\.(?!CounterTests)|RedisServerTests'

# Optimised, as these are thousands of runs; invariants, overflows and exclusive access are checked all the same.
simulation:
	@tools/setup.sh build
	$(NICE) tools/swift-test.sh --package-path tools/simulator -c release -debug-info-format none $(if $(ONLY),--filter '$(ONLY)')

# Some two minutes.
differential: setup
	swift build --build-tests
	for seed in $$(seq 1 2 19); do DIFFERENTIAL_SEED=$$seed swift test --skip-build --filter DifferentialTests || exit; done

# Every suite whose name ends in FuzzTests, one after the other, each with 2 GiB of memory at most.
FUZZ_SECONDS ?= 300
FUZZ_SEED ?= $(shell date +%s)
fuzz: setup
	swift build --build-tests
	@suites=$$(swift test list --skip-build | cut -d/ -f1 | grep 'FuzzTests$$' | grep -e '$(ONLY)' | sort -u); \
	test -n "$$suites" || { echo "no such suite" >&2; exit 1; }; \
	for suite in $$suites; do \
		FUZZ_SECONDS=$(FUZZ_SECONDS) FUZZ_SEED=$(FUZZ_SEED) prlimit --data=$$((2 << 30)) \
			.build/debug/kintsugiPackageTests.xctest --testing-library swift-testing --filter "^$$suite/" || exit; \
	done

# Some three minutes; each run is bounded by its own patience for each round.
rot: build
	@timeout 1200 $(BUILD)/kintsugi drill rot --rounds 50
	@timeout 1200 $(BUILD)/kintsugi drill rot --rounds 50 --mode sectors

.PHONY: console drill drill-broken
console: setup $(PYTHON)
	swift build --product kintsugi
	$(PYTHON) -B -m pytest --quiet -p no:cacheprovider Tests/Console

drill: build
	$(BUILD)/kintsugi drill run smoke --report .build/drill.html

# In a directory of its own, so that no other target picks up the broken binary. A timeout is no conviction.
drill-broken: setup
	PLANT_EARLY_REPLY=1 swift build --scratch-path .build/broken --product kintsugi
	for seed in $$(seq 10); do \
		.build/broken/debug/kintsugi drill run smoke --seed $$seed > .build/broken/verdict; \
		test $$? = 1 && grep -E '^redis-.*writes were (lost|missed)' .build/broken/verdict || exit; \
	done

# Some ten minutes.
kills: build
	@Benchmarks/kills.py --kintsugi $(BUILD)/kintsugi

# Some two minutes.
alter: build
	@Benchmarks/alter.py --kintsugi $(BUILD)/kintsugi

.PHONY: postgres postgres-soak
postgres: setup $(PYTHON)
	swift build --product kintsugi
	$(HARNESS) -m pytest --quiet -p no:cacheprovider Tests/Postgres

POSTGRES_SOAK = $(HARNESS) tools/soak/postgres.py --kintsugi '$(or $(BINARY),$(BUILD)/kintsugi)'
postgres-soak: setup $(if $(BINARY),,build) $(PYTHON)
	for strategy in consensus in-sync primary-backup; do \
		$(POSTGRES_SOAK) --strategy $$strategy --faults kill && $(POSTGRES_SOAK) --strategy $$strategy || exit; \
	done

.PHONY: eviction
eviction: $(if $(BINARY),,build) $(PYTHON)
	for strategy in consensus in-sync primary-backup; do \
		$(HARNESS) Benchmarks/eviction.py flood --kintsugi '$(or $(BINARY),$(BUILD)/kintsugi)' --strategy $$strategy \
			--max-memory $(or $(MIB),128) $(if $(PORT),--base-port $(PORT)) || exit; \
	done

upgrade: setup $(PYTHON)
	$(if $(FROM),,$(error Name the old release: make upgrade FROM=COMMIT))
	$(if $(TO),,swift build --product kintsugi)
	$(HARNESS) tools/upgrade/rolling.py --from '$(FROM)' --kintsugi '$(or $(TO),.build/debug/kintsugi)'

example: $(PYTHON)
	$(HARNESS) tools/manual/example.py

docs:
	@tools/setup.sh build
	swift build --target KintsugiTesting
	@tools/manual/docc.sh

bench: build
	@Benchmarks/bench.py

bars: build
	@Benchmarks/bars.py

# 20 minutes for each strategy. Needs root, for network namespaces and mounts.
soak: setup build $(PYTHON)
	for strategy in consensus in-sync primary-backup; do \
		$(PYTHON) -B tools/soak/soak.py --kintsugi $(BUILD)/kintsugi --strategy $$strategy || exit; \
	done

.PHONY: zones
zones: $(if $(BINARY),,build) $(PYTHON)
	$(PYTHON) -B tools/soak/zones.py --kintsugi '$(or $(BINARY),$(BUILD)/kintsugi)' --rate $(or $(RATE),100)

$(PYTHON): tools/python/requirements.txt
	@tools/setup.sh python
	@python3 -m venv --copies .build/python
	@$@ -m pip install --quiet --disable-pip-version-check --requirement $< || { rm $@; exit 1; }

lint: $(PYTHON)
	@swift format lint --strict --parallel --recursive $(SWIFT_FILES)
	@tools/python/lint.sh
	@$(PYTHON) tools/manual/links.py

format:
	@swift format --in-place --parallel --recursive $(SWIFT_FILES)

clean:
	rm -rf .build tools/simulator/.build
