# make help lists the targets. The contributor guide explains the test tiers: raftkv help contributing.
export GO ?= go
COMMIT := $(shell git describe --always --dirty --abbrev=12 2>/dev/null || echo unknown)
LDFLAGS := -X github.com/raftkv/raftkv/cmd/internal/config.commit=$(COMMIT)
TEST := $(GO) tool -modfile="$(CURDIR)/tests/tools/go.mod" gotestsum --format-hide-empty-pkg --
LONG_TEST := $(GO) test -tags integration,nightly -count=1 -timeout 2h -v
TAGGED := sh "$(CURDIR)/tests/tools/tagged.sh"
# These repeat one sequence of file operations for each point of failure; make test runs them.
CRASH_MATRICES := TestMigrate|TestRecoverCrashes|TestSegmentsCrashAtEveryStep|TestSegmentsCrashEncrypted|TestSegmentsCrashInRekey|TestEveryBitFlipIsFound|TestDamagedPages
RACE_SKIP = $(CRASH_MATRICES)|$(shell grep '^Test' tests/tools/slow-in-race.txt | paste -sd '|' -)
# Tests of real nodes mostly wait. The slowest start first, and a small machine gets extra jobs to use that time.
SLOWEST := ./tests/sharding ./cluster ./fsm ./tests/cluster
MIN_JOBS := $(if $(filter 1 2 3,$(shell getconf _NPROCESSORS_ONLN)),-p 4)
# The programs of the harness module run in the repository's root, so that relative paths work.
HARNESS = $(GO) build -C tests/harness -o ../../.build/bin/$@ ./$(1) && .build/bin/$@
# bash keeps the user's group IDs in GROUPS, so only a value on make's command line counts.
RUN_GROUPS := $(if $(filter command,$(origin GROUPS)),$(GROUPS:%=--groups %))

.DEFAULT_GOAL := help
.NOTPARALLEL:
.PHONY: $(shell awk -F : '/^[a-z-]+:/ { print $$1 }' Makefile)

help: ## print this list
	@awk -F ':.*## ' '/^##@/ { print substr($$0, 5) } /^[a-z-]+:.*## / { printf "  make %-13s %s\n", $$1, $$2 }' Makefile

##@ Build and run
build: ## build ./raftkv
	@echo "Building ./raftkv. The first time, this takes a minute or two."
	@$(GO) build -ldflags "$(LDFLAGS)" -o raftkv ./cmd/raftkv
run: build ## run three nodes until Ctrl-C; PORT=6379 HTTP_PORT=8080 RAFT_PORT=8000 GROUPS=1
	@./raftkv run-local --port $(or $(PORT),6379) --http-port $(or $(HTTP_PORT),8080) --raft-port $(or $(RAFT_PORT),8000) $(RUN_GROUPS)
release: ## build binaries, Debian packages, images and the chart into .build/release; VERSION=1.2.3
	rm -rf .build/release
	sh cmd/packaging/image-drop-in/fetch.sh amd64 arm64
	$(GO) run -C cmd/packaging . -out "$(CURDIR)/.build/release" -version "$(VERSION)"
docs: ## regenerate the manual's lists of commands and settings
	$(GO) run ./cmd/docs/generate cmd/docs
clean: ## remove the binary, the data of make run and cover.out
	rm -rf raftkv data/run cover.out .build/bin
	@rmdir data 2>/dev/null || true

##@ Test
test: ## the quick tier, the same as go test ./...; needs only Go
	@echo "Running the quick tier. The first time, compiling takes a few more minutes."
	@$(TEST) -vet=off $(MIN_JOBS) $(SLOWEST) ./...
cover: ## statement coverage of the quick tier; writes cover.out
	@sh tests/tools/cover.sh
lint: ## gofmt, go vet, staticcheck, go mod tidy, Biome and Ruff
	@sh tests/tools/lint.sh
race: ## the race detector on most quick tests of server and cluster, and the concurrent ones of fsm
	@GORACE=atexit_sleep_ms=0 $(TEST) -vet=off -race -timeout 20m -skip '^($(RACE_SKIP))$$' ./cluster/... ./server/...
	@tests=$$(sh tests/tools/concurrent.sh) && GORACE=atexit_sleep_ms=0 $(TEST) -vet=off -race $$tests
vuln: ## check the dependencies against Go's vulnerability database; needs the network
	$(GO) tool -modfile=tests/tools/go.mod govulncheck ./...
deps: ## install what the targets below need, with apt-get, npm and micromamba; FOR=lint, nightly, bench or release
	@sh tests/tools/deps.sh $(or $(FOR),integration)
integration: ## real Redis, frameworks, the manual's examples, upgrades, short chaos; needs root
	@tests=$$($(TAGGED) integration) && $(TEST) -vet=off -timeout 20m $$tests
	@cd tests/harness && $(TEST) -vet=off ./...
verify: ## make deps, test, lint, race and integration, as CI runs them
	@bash .ci/run
nightly: ## every test at full size, the cluster tests again on the bolt log, the disk tests without io_uring, then all of make race, and make fuzz; needs root
	@$(TEST) -tags integration,nightly -count=1 -timeout 2h ./...
	@cd tests/harness && $(TEST) -tags integration,nightly -count=1 -timeout 1h ./...
	@RAFTKV_TEST_LOG_STORE=bolt $(TEST) -tags integration,nightly -count=1 -timeout 1h ./cluster ./tests/cluster
	@RAFTKV_TEST_IO_URING=no $(TEST) -tags integration,nightly -count=1 -timeout 1h ./tests/disk
	@$(MAKE) --no-print-directory race RACE_SKIP='$(CRASH_MATRICES)'
	@$(MAKE) --no-print-directory fuzz FUZZTIME=$(or $(FUZZTIME),5s)
test-release: release ## rebuild a release, install it, and check it with lintian, buildah and Kubernetes
	RAFTKV_TEST_RELEASE="$(CURDIR)/.build/release" $(LONG_TEST) ./tests/packaging
	PATH="$(CURDIR)/.build/packaging/tools/bin:$(CURDIR)/.build/packaging/kubernetes/bin:$$PATH" sh tests/packaging/release.sh "$(CURDIR)/.build/release"

##@ Long runs
fuzz: ## run each fuzz target; FUZZTIME=20s
	@sh tests/tools/fuzz.sh $(or $(FUZZTIME),20s)
kill: ## kill -9 random nodes under load, and count lost writes; ROUNDS=100 WRITERS=8
	RAFTKV_KILL_ROUNDS=$(or $(ROUNDS),100) RAFTKV_KILL_WRITERS=$(or $(WRITERS),8) $(LONG_TEST) -run '^TestKillUnderLoad$$' ./tests/cluster
powerloss: ## cut the power of one and of three nodes under load, and count lost writes; ROUNDS=20 ENCRYPT=1
	RAFTKV_TEST_ENCRYPT=$(ENCRYPT) RAFTKV_POWERLOSS_ROUNDS=$(or $(ROUNDS),20) $(LONG_TEST) -run '^TestPowerLoss(WhileTheLeaderWrites)?$$' ./tests/disk
stale: ## try to get a stale read from a former leader; ROUNDS=100
	RAFTKV_STALE_ROUNDS=$(or $(ROUNDS),100) $(LONG_TEST) -run '^TestNoStaleRead$$' ./tests/cluster
scan: ## scan during writes, kill -9 and restores, and count missing keys; KEYS=1000000
	RAFTKV_SCAN_KEYS=$(or $(KEYS),1000000) $(LONG_TEST) -run '^TestScanDuringWrites$$' ./tests/cluster
limits: ## try to exceed every limit with very large requests
	RAFTKV_LIMITS=full $(LONG_TEST) ./tests/limits
memory: ## fill three nodes under a hard memory limit: each type under LIMIT_MB=512, then DATA_MB=4096 at 70%; needs root
	RAFTKV_TEST_LIMIT_MB=$(or $(LIMIT_MB),512) $(LONG_TEST) -run '^TestShapes$$' ./tests/memory
	RAFTKV_TEST_DATA_MB=$(or $(DATA_MB),4096) $(LONG_TEST) -run '^TestSeventyPercent$$' ./tests/memory
memory-commands: ## run every command on the largest input that a node of 512 MiB accepts, and print the peaks
	$(LONG_TEST) -run '^TestEveryCommand' ./tests/memory
security: ## try to get access without a password or with few permissions
	$(LONG_TEST) -tags integration,nightly,timing ./tests/security
model: ## visit every state of large models of the commit rule and of slot moves; takes 2 GB
	RAFTKV_MODEL=large $(LONG_TEST) -p 1 ./tests/model/...
compat: ## compare random commands with a real Redis; COMMANDS=1000000 AGAINST=7.0|8.8|valkey-9.1 SEED=n ONLY=hash|clients|scripts VIA=forward
	$(GO) run ./tests/compat/run -against $(or $(AGAINST),$(if $(VIA),8.8,7.2)) -via "$(VIA)" -commands $(or $(COMMANDS),1000000) -seed $(or $(SEED),0) -only "$(ONLY)"
chaos: ## inject faults and check what clients saw; NODES=3 GROUPS=1 DURATION=4m SEED=n ONLY=flap,swap|lifecycle ENCRYPT=1 RTT=10ms UNTIMED=1 PROFILE=combined SEEDS=20
	$(call HARNESS,chaos/run) -nodes $(or $(NODES),3) $(RUN_GROUPS) -seed $(or $(SEED),0) -duration $(or $(DURATION),$(if $(PROFILE),40s,4m)) -faults "$(ONLY)" \
		$(if $(ENCRYPT),-encrypt) $(RTT:%=-rtt %) $(if $(UNTIMED),-untimed) $(PROFILE:%=-profile %) $(SEEDS:%=-seeds %)
regions: ## lose a region under load, promote its learners and fail back; GROUPS=1 RATE=5000 RTT_MS=70 PERIOD_S=10
	RAFTKV_REGION_GOALS=1 RAFTKV_REGION_GROUPS=$(or $(lastword $(RUN_GROUPS)),1) RAFTKV_REGION_RATE=$(or $(RATE),5000) RAFTKV_REGION_RTT_MS=$(or $(RTT_MS),70) \
		RAFTKV_REGION_SECONDS=$(or $(PERIOD_S),10) $(LONG_TEST) -run '^TestRegionDrill$$' ./tests/drills
soak: build ## run mixed traffic with regular failovers, and check for lost writes and leaks; DURATION=1h EVERY=1m DATA=DIR
	$(call HARNESS,bench/soak) -duration $(or $(DURATION),1h) -every $(or $(EVERY),1m) -data "$(DATA)"
clients: ## run real clients through faults of the leader, compared with Redis; ONLY=ioredis,sentinel,kill|grow RATE=32mb
	@$(call HARNESS,clients/run) -only "$(ONLY)" $(RATE:%=-move-rate %)

##@ Benchmarks, for a quiet machine
bench: build ## compare with Redis, Valkey and etcd; ONLY=requests,bulk ROUNDS=7 KEYS=3000000 BASELINE=FILE FLAGS="--io-uring no" DELAY=0,1ms LONG=1s QUICK=1 WITHOUT=etcd DATA=DIR JSON_MODULE=FILE BLOOM_MODULE=FILE
	$(if $(DELAY)$(findstring groups,$(or $(ONLY),groups)),$(GO) build -tags slowdisk -ldflags "$(LDFLAGS)" -o .build/raftkv-slowdisk ./cmd/raftkv)
	export PATH="$(CURDIR)/.build/etcd/usr/bin:$$PATH:$(CURDIR)/.build/valkey/usr/bin" && $(call HARNESS,bench/run) \
		-rounds $(or $(ROUNDS),0) -long $(or $(LONG),0) -only "$(ONLY)" -without "$(WITHOUT)" -data "$(DATA)" \
		-json-module "$(abspath $(JSON_MODULE))" -bloom-module "$(abspath $(BLOOM_MODULE))" \
		-keys $(or $(KEYS),0) -baseline "$(BASELINE)" -flags "$(FLAGS)" $(if $(QUICK),-quick) -delay "$(DELAY)" -slow .build/raftkv-slowdisk
bench-limits: ## check the limits on wall time, such as that of a failover, one test at a time
	@for module in . tests/harness; do (cd $$module && tests=$$($(TAGGED) timing) && $(TEST) -count=1 -p 1 -parallel 1 -timeout 1h $$tests) || exit; done
moving: ## time backup, restore and import, compared with Redis; KEYS=1000000 SIZE=100 NODES=3 ROUNDS=3 DATA=DIR
	$(call HARNESS,bench/moving) -keys $(or $(KEYS),1000000) -size $(or $(SIZE),100) -nodes $(or $(NODES),3) -rounds $(or $(ROUNDS),3) -data "$(DATA)"
