# make help lists the targets. The contributor guide, cmd/docs/contributing.md, explains their options.
export GO ?= go
# Debug information slows down compiling and linking. To use a debugger, run go build ./cmd/raftkv instead.
# With -trimpath, all clones on a machine share their compiled packages.
BUILD_FLAGS := -gcflags=all=-dwarf=false -trimpath '-toolexec=sh "$(CURDIR)/tests/tools/toolexec.sh"'
# No request runs in these packages, and they compile a third faster without inlining. make release inlines everywhere.
NOT_INLINED := github.com/alecthomas/kong github.com/aws github.com/goccy/go-yaml github.com/minio/minio-go \
	github.com/pandatix github.com/prometheus/common github.com/prometheus/procfs github.com/redis/go-redis \
	github.com/tinylib go.yaml.in google.golang.org/protobuf github.com/raftkv/raftkv/tests
# These parts of the tests generate load or compute.
INLINED := $(addprefix github.com/raftkv/raftkv/tests/,harness/bench harness/chaos/check model support)
BUILD_FLAGS += $(NOT_INLINED:%='-gcflags=%/...=-dwarf=false -l') $(INLINED:%=-gcflags=%/...=-dwarf=false)
export GOFLAGS := $(shell $(GO) env GOFLAGS) $(BUILD_FLAGS)
# As in a release. Only the race detector needs cgo.
export CGO_ENABLED := 0
COMMIT := $(shell git describe --always --dirty --abbrev=12 2>/dev/null || echo unknown)
LDFLAGS := -w -X github.com/raftkv/raftkv/cmd/internal/config.commit=$(COMMIT)
# If TEST_TIMES names a file, each package's CPU time is appended to it.
TIMED = $(if $(TEST_TIMES),-exec "bash \"$(CURDIR)/tests/tools/timed.sh\" \"$(TEST_TIMES)\" $@")
GOTESTSUM = $(GO) tool -modfile="$(CURDIR)/tests/tools/go.mod" gotestsum --format-hide-empty-pkg -- -vet=off $(TIMED)
TEST = env TMPDIR="$(shell sh tests/tools/tmpdir.sh)" $(GOTESTSUM)
RACE_TEST = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(TEST) -race
LONG_TEST := $(GO) test -tags integration,nightly -count=1 -timeout 2h -v
TAGGED := sh "$(CURDIR)/tests/tools/tagged.sh"
# These repeat one sequence of file operations for each point of failure; make test runs them.
CRASH_MATRICES := TestMigrate|TestRecoverCrashes|TestSegmentsCrashAtEveryStep|TestSegmentsCrashEncrypted|TestSegmentsCrashInRekey|TestEveryBitFlipIsFound|TestDamagedPages
SLOW_IN_RACE = $(shell grep '^Test' tests/tools/slow-in-race.txt | paste -sd '|' -)
# The slowest packages start first. Tests of real nodes mostly wait, so a small machine gets extra jobs to use that time.
SLOWEST := ./fsm ./cluster ./tests/cluster ./server
SLOWEST_INTEGRATION := ./tests/memory ./tests/cluster ./tests/sharding ./server
MIN_JOBS := $(if $(filter 1 2 3,$(shell getconf _NPROCESSORS_ONLN)),-p 4)
# The programs of the harness module run in the repository's root, so that relative paths work.
HARNESS = $(GO) build -C tests/harness -o ../../.build/bin/$@ ./$(1) && .build/bin/$@
# bash keeps the user's group IDs in GROUPS, so only a value on make's command line counts.
RUN_GROUPS := $(if $(filter command,$(origin GROUPS)),$(GROUPS:%=--groups %))
LONG_NAMES := $(shell sed -n 's/^long-\([a-z-]*\):.*/\1/p' Makefile)

.DEFAULT_GOAL := help
.NOTPARALLEL:
.PHONY: $(shell awk -F : '/^[a-z][a-z -]*:/ { print $$1 }' Makefile)

help:
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-13s %s\n", $$1, $$2 }' Makefile
	@echo "Less often needed: make cover, make vuln, make test-release, make push and make bench-backup."
	@echo "Options, as in make chaos GROUPS=3, are explained in cmd/docs/contributing.md."

# Build and run
build: ## build ./raftkv
	@echo "Building ./raftkv. The first time, this takes a minute or two."
	@$(GO) build -ldflags "$(LDFLAGS)" -o raftkv ./cmd/raftkv
run: build ## run three nodes until Ctrl-C
	@./raftkv run-local --port $(or $(PORT),6379) --http-port $(or $(HTTP_PORT),8080) --raft-port $(or $(RAFT_PORT),8000) $(RUN_GROUPS)
release: ## build binaries for Linux and macOS, packages, images and the chart; needs VERSION=1.2.3
	rm -rf .build/release
	sh cmd/packaging/image-drop-in/fetch.sh amd64 arm64
	$(GO) run -C cmd/packaging . -out "$(CURDIR)/.build/release" -version "$(VERSION)"
push:
	@$(GO) run -C cmd/packaging ./push -release "$(CURDIR)/.build/release" -registry "$(REGISTRY)"
docs: ## regenerate the manual's lists of commands and settings
	$(GO) run ./cmd/docs/generate cmd/docs
clean: ## remove the binary, the data of make run and cover.out
	rm -rf raftkv data/run cover.out .build/bin
	@rmdir data 2>/dev/null || true

# Test
test: ## run the quick tier of tests; needs only Go
	@echo "Running the quick tier. The first time, compiling takes a few more minutes."
	@$(TEST) -timeout 1h $(MIN_JOBS) $(SLOWEST) ./...
lint: ## run gofmt, go vet, staticcheck, go mod tidy, Biome, Ruff, javac, actionlint and TypeScript
	@sh tests/tools/lint.sh
race: ## run most quick tests of concurrent code under the race detector
	@$(RACE_TEST) -timeout 1h -skip '^($(CRASH_MATRICES)|$(SLOW_IN_RACE))$$' ./cluster ./server ./cluster/... ./server/...
	@tests=$$(sh tests/tools/concurrent.sh) && $(RACE_TEST) $$tests
slow-race:
	@$(RACE_TEST) -timeout 1h -run '^($(SLOW_IN_RACE))$$' ./cluster/... ./server/...
deps: ## install what the targets below need, with apt-get, npm, pip, Maven and micromamba
	@sh tests/tools/deps.sh $(or $(FOR),integration)
integration: ## test with real Redis, frameworks, the manual's examples and upgrades; needs root
	@$(GO) run ./tests/internal/cgroup/check
	@tests=$$($(TAGGED) integration $(SLOWEST_INTEGRATION)) && $(TEST) -timeout 1h $(MIN_JOBS) $$tests
	@cd tests/harness && $(TEST) -timeout 1h $(MIN_JOBS) ./...
verify: ## run make deps, test, lint, race and integration, as CI does
	@bash .ci/run
nightly: ## run every test at full size, and the fuzzers, or one PART of them; needs root
	@$(GO) run ./tests/internal/cgroup/check
	@TEST='$(TEST)' MAKE='$(MAKE)' sh tests/tools/nightly.sh $(PART)
timing: ## check limits on wall time, such as a failover's; needs root and a quiet machine
	@for module in . tests/harness; do (cd $$module && tests=$$($(TAGGED) timing) && $(GOTESTSUM) -count=1 -p 1 -parallel 1 -timeout 1h $$tests) || exit; done
	@$(MAKE) --no-print-directory instructions CHECK=1
cover:
	@sh tests/tools/cover.sh
vuln:
	$(GO) tool -modfile=tests/tools/go.mod govulncheck ./...
test-release: release
	RAFTKV_TEST_RELEASE="$(CURDIR)/.build/release" $(LONG_TEST) ./tests/packaging
	PATH="$(CURDIR)/.build/packaging/tools/bin:$(CURDIR)/.build/packaging/kubernetes/bin:$$PATH" sh tests/packaging/release.sh "$(CURDIR)/.build/release"

# Long runs
long: ## run one test at a large size, such as NAME=powerloss; without NAME, list them
ifneq ($(filter $(LONG_NAMES),$(NAME)),)
	@$(MAKE) --no-print-directory $(NAME:%=long-%)
else
	@echo "$(if $(NAME),There is no long run '$(NAME)'. )Run make long NAME=... with one of these names:"
	@awk -F ':.*#: ' '/^long-[a-z-]+:/ { printf "  %-16s %s\n", substr($$1, 6), $$2 }' Makefile
	@test -z "$(NAME)"
endif
fuzz: ## run each fuzz target
	@sh tests/tools/fuzz.sh $(or $(FUZZTIME),20s)
compat: ## compare the replies to random commands with those of a real Redis
	$(GO) run ./tests/compat/run -against $(or $(AGAINST),$(if $(VIA)$(filter wire,$(ONLY)),8.8,7.2)) -via "$(VIA)" -cold "$(COLD)" -commands $(or $(COMMANDS),1000000) -seed $(or $(SEED),0) -only "$(ONLY)" \
		-seeds $(or $(SEEDS),$(if $(SEED),1,10)) $(TARGETS:%=-targets %) $(BINARY:%=-binary %)
chaos: ## inject faults into a real cluster, and check what its clients saw
	$(call HARNESS,chaos/run) -nodes $(or $(NODES),3) $(RUN_GROUPS) -seed $(or $(SEED),0) -duration $(or $(DURATION),$(if $(PROFILE),40s,4m)) -faults "$(ONLY)" \
		$(if $(ENCRYPT),-encrypt) $(RTT:%=-rtt %) $(if $(UNTIMED),-untimed) $(PROFILE:%=-profile %) $(SEEDS:%=-seeds %) $(BINARY:%=-binary %) $(if $(LIST),-list) \
		$(WORKLOADS:%=-workloads %)
soak: build ## run mixed traffic with regular failovers, and check for lost writes, other elections and leaks
	$(call HARNESS,bench/soak) -duration $(or $(DURATION),1h) -every $(or $(EVERY),1m) $(RATE:%=-rate %) $(KEYS:%=-keys %) -data "$(DATA)"
clients: ## run real client libraries through the leader's faults, compared with Redis
	@$(call HARNESS,clients/run) -only "$(ONLY)" $(ROUNDS:%=-rounds %) $(RATE:%=-move-rate %) $(KEYS:%=-keys %)

# The runs of make long
long-kill: #: kill -9 random nodes under load, and count lost writes
	RAFTKV_KILL_ROUNDS=$(or $(ROUNDS),100) RAFTKV_KILL_WRITERS=$(or $(WRITERS),8) $(LONG_TEST) -run '^TestKillUnderLoad$$' ./tests/cluster
long-powerloss: #: cut the power of one and of three nodes under load, and count lost writes
	RAFTKV_TEST_ENCRYPT=$(ENCRYPT) RAFTKV_POWERLOSS_ROUNDS=$(or $(ROUNDS),20) $(LONG_TEST) -run '^TestPowerLoss(WhileTheLeaderWrites)?$$' ./tests/disk
long-stale: #: try to get a stale read from a former leader
	RAFTKV_STALE_ROUNDS=$(or $(ROUNDS),100) $(LONG_TEST) -run '^TestNoStaleRead$$' ./tests/cluster
long-scan: #: run SCAN during writes, kill -9 and restores, and count missing keys
	RAFTKV_SCAN_KEYS=$(or $(KEYS),1000000) $(LONG_TEST) -run '^TestScanDuringWrites$$' ./tests/cluster
long-limits: #: try to exceed every limit with very large requests
	RAFTKV_LIMITS=full $(LONG_TEST) ./tests/limits
long-memory: #: fill three nodes under a hard memory limit; needs root
	RAFTKV_TEST_LIMIT_MB=$(or $(LIMIT_MB),512) $(LONG_TEST) -run '^TestShapes$$' ./tests/memory
	RAFTKV_TEST_DATA_MB=$(or $(DATA_MB),4096) $(LONG_TEST) -run '^TestSeventyPercent$$' ./tests/memory
long-tiering: #: take many times the memory limit through restarts, a rebuild, a backup and a slot move; needs root
	RAFTKV_TEST_LIMIT_MB=$(or $(LIMIT_MB),512) RAFTKV_TEST_TIERING_PERCENT=$(or $(PERCENT),100) RAFTKV_TEST_TIERING_SHAPES=$(SHAPES) \
		$(LONG_TEST) -run '^TestManyTimesTheMemory$$' ./tests/memory
long-memory-commands: #: print the peak memory of every command on the largest input that a node accepts
	RAFTKV_TEST_LIMIT_MB=$(or $(LIMIT_MB),512) $(LONG_TEST) -run '^TestEveryCommand' ./tests/memory
long-security: #: try to get access without a password or with few permissions
	$(LONG_TEST) -tags integration,nightly,timing ./tests/security
long-liveness: #: make faults permanent in simulated time, and require progress through a healthy majority
	$(LONG_TEST) -run '^TestLiveness$$' ./cluster -seed $(or $(SEED),1) -seeds $(or $(SEEDS),2000)
long-model: #: visit every state of large models of the commit rule and slot moves; takes 2 GB
	RAFTKV_MODEL=large $(LONG_TEST) -p 1 ./tests/model/...
long-regions: #: lose a region under load, promote its learners and fail back
	RAFTKV_REGION_GOALS=1 RAFTKV_REGION_GROUPS=$(or $(lastword $(RUN_GROUPS)),1) RAFTKV_REGION_RATE=$(or $(RATE),5000) RAFTKV_REGION_RTT_MS=$(or $(RTT_MS),70) \
		RAFTKV_REGION_SECONDS=$(or $(PERIOD_S),10) $(LONG_TEST) -run '^TestRegionDrill$$' ./tests/drills
long-histories: #: draw sequences of promote, failback, recover, restore, wipe, restart and rolled-back directories
	RAFTKV_HISTORY_SEEDS=$(or $(SEEDS),50) RAFTKV_HISTORY_SEED=$(or $(SEED),1) $(LONG_TEST) -parallel 10 ./tests/histories

# Benchmarks
bench: $(if $(BINARY),,build) ## compare speed and memory with Redis, Valkey, Kvrocks and etcd; needs a quiet machine
	$(if $(findstring groups,$(or $(ONLY),groups))$(findstring router,$(ONLY)),$(GO) build -tags slowdisk -ldflags "$(LDFLAGS)" -o .build/raftkv-slowdisk ./cmd/raftkv)
	export PATH="$(CURDIR)/.build/etcd/usr/bin:$(CURDIR)/.build/twemproxy/usr/sbin:$$PATH" && $(call HARNESS,bench/run) \
		-rounds $(or $(ROUNDS),0) -long $(or $(LONG),0) -only "$(ONLY)" -without "$(WITHOUT)" -data "$(DATA)" \
		-json-module "$(abspath $(JSON_MODULE))" -bloom-module "$(abspath $(BLOOM_MODULE))" -series-module "$(abspath $(SERIES_MODULE))" \
		-raft-module "$(abspath $(RAFT_MODULE))" $(BINARY:%=-raftkv %) -shapes "$(SHAPES)" -loads "$(LOADS)" -limit-mb $(or $(LIMIT_MB),0) -data-mb $(or $(DATA_MB),0) \
		-keys $(or $(KEYS),0) -size $(or $(SIZE),0) -baseline "$(BASELINE)" -flags "$(FLAGS)" $(if $(QUICK),-quick) -slow .build/raftkv-slowdisk
instructions: build ## count instructions per request, compared with BASELINE=FILE or the commit BASE if given
	@$(call HARNESS,bench/instructions) -baseline "$(BASELINE)" -commit "$(BASE)" $(if $(TIERING),-tiering) $(if $(CHECK),-check)
bench-backup:
	$(call HARNESS,bench/moving) -keys $(or $(KEYS),1000000) -size $(or $(SIZE),100) -nodes $(or $(NODES),3) -rounds $(or $(ROUNDS),3) -data "$(DATA)"

# Aliases
kill powerloss stale scan limits memory memory-commands security model regions: %: long-%
bench-limits: timing
moving: bench-backup
