# Build, run and test RaftKV only through this file. make help lists the targets.

GO ?= go
# For make run: the first of three consecutive ports each.
PORT ?= 6379
HTTP_PORT ?= 8080
RAFT_PORT ?= 8000
# How long each fuzz target runs, and how often make kill kills a node, with how many clients.
FUZZTIME ?= 20s
ROUNDS ?= 100
WRITERS ?= 8
# For make chaos: for how long, on how many nodes, and the seed of the faults (0 draws one).
DURATION ?= 4m
NODES ?= 3
SEED ?= 0
# For make scan: the number of keys, and of members in each collection.
KEYS ?= 1000000
# For make moving, which takes KEYS too: the length of each value.
SIZE ?= 100
# For make compat: the number of commands, and the Redis to compare with (7.2 or 7.0). SEED
# chooses the commands, and ONLY limits them to a group, a command, scripts, or what several clients see.
COMMANDS ?= 1000000
AGAINST ?= 7.2
# For make bench: the parts to measure (empty: all), 1 for small sizes during development, the
# systems to leave out, and the directory for the servers' data: on a disk, not in memory.
ONLY ?=
QUICK ?=
WITHOUT ?=
DATA ?=
# Also for make bench: the times that its part disks adds to each fsync, such as 0,200us,1ms,2ms, and
# how long one load runs, such as 2s.
DELAY ?=
LONG ?= 0
# For make release: three numbers, such as 1.2.3 (empty: 0.0. and the time of the commit).
VERSION ?=
RELEASE := .build/release

# Runs go test, and at the end repeats which tests failed and why.
SUITE = @$(GO) run ./tests/suite

COMMIT := $(shell git describe --always --dirty --abbrev=12 2>/dev/null || echo unknown)
LDFLAGS := -X github.com/raftkv/raftkv/server/config.commit=$(COMMIT)
# All our Go files, without what an editor or a run left behind.
SOURCES = $(shell find . -name '*.go' -not -path './.*' -not -path './data/*')

.DEFAULT_GOAL := help
.PHONY: help build release test-release packaging-tools run test race lint verify fuzz kill model powerloss limits security chaos stale scan clients bench moving compat cover docs clean redis valkey servers strace perf programs peers left-out

help: ## print this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build ./raftkv
	@echo "Building ./raftkv. The first time, this takes a minute or two."
	@$(GO) build -ldflags "$(LDFLAGS)" -o raftkv ./cmd/raftkv

release: ## build programs, Debian packages, images and the chart for amd64 and arm64 into .build/release; VERSION=1.2.3
	rm -rf $(RELEASE)
	$(GO) run -C cmd/packaging . -out "$(abspath $(RELEASE))" -version "$(VERSION)"

run: build ## run three nodes on this machine until Ctrl-C; PORT=, HTTP_PORT= and RAFT_PORT= set the ports
	@./raftkv run-local --port $(PORT) --http-port $(HTTP_PORT) --raft-port $(RAFT_PORT)

test: redis valkey servers strace perf programs packaging-tools ## run all tests; as root, first install what the tests need, with apt-get and npm
	@echo "Running all tests. The first time, building them takes a minute or two."
	$(SUITE) -timeout 20m ./...
	@$(MAKE) --no-print-directory left-out

race: redis valkey servers strace perf programs packaging-tools ## run all tests under the race detector
	$(SUITE) -race -timeout 40m ./...
	@$(MAKE) --no-print-directory left-out

lint: ## run gofmt, go vet and staticcheck, and check the rules of the architecture
	@unformatted=$$(gofmt -l $(SOURCES)); \
	if [ -n "$$unformatted" ]; then echo "gofmt these:"; echo "$$unformatted"; exit 1; fi
	$(GO) vet ./...
	$(GO) tool staticcheck ./...
	staticcheck=$$($(GO) tool -n staticcheck) && cd cmd/packaging && $(GO) vet . && "$$staticcheck" .
	$(GO) test ./tests/arch

# New nodes keep their logs in segments, but nodes that began with bbolt continue with it, so
# this tests bbolt, too. Each fuzz target runs for a moment; one of them compares replicas.
verify: lint test ## run everything that must pass before a change is merged, as CI does
	RAFTKV_TEST_LOG_STORE=bolt $(GO) run ./tests/suite -count=1 -timeout 20m ./cluster ./tests/cluster
	@$(MAKE) --no-print-directory fuzz FUZZTIME=5s

# If a target fails with only this line, it has found nothing: Go before 1.27 sometimes reports
# the end of the fuzz time as a failure (golang/go#75804). Then the target runs again, up to
# twice. A real finding names its input, and ends the run.
DEADLINE := ^    context deadline exceeded$$

fuzz: ## run each fuzz target for FUZZTIME (20s)
	@log=$$(mktemp) && trap 'rm -f "$$log"' EXIT && \
	once() { { $(GO) test -run '^$$' -fuzz "^$$2\$$" -fuzztime $(FUZZTIME) "$$1" 2>&1 || echo "FAILED $$2"; } | tee "$$log"; ! grep -q "^FAILED $$2\$$" "$$log"; } && \
	late() { grep -q '$(DEADLINE)' "$$log" && ! grep -q 'Failing input' "$$log"; } && \
	grep -rl --include='*_test.go' '^func Fuzz' . | xargs -n 1 dirname | sort -u | while read -r dir; do \
		for target in $$(grep -h -o '^func Fuzz[A-Za-z0-9_]*' "$$dir"/*_test.go | sed 's/func //'); do \
			echo "$$dir $$target"; \
			once "$$dir" $$target || { late && once "$$dir" $$target; } || { late && once "$$dir" $$target; } || exit 1; \
		done; \
	done

kill: ## kill -9 a random node ROUNDS (100) times while WRITERS (8) clients write, and count lost writes
	RAFTKV_KILL_ROUNDS=$(ROUNDS) RAFTKV_KILL_WRITERS=$(WRITERS) $(GO) test -count=1 -timeout 2h -v -run '^TestKillUnderLoad$$' ./tests/cluster

chaos: ## inject faults into NODES (3) nodes for DURATION (4m), and check what clients saw; SEED=n repeats a run, ONLY=flap,swap picks faults
	$(GO) run ./tests/chaos/run -nodes $(NODES) -seed $(SEED) -duration $(DURATION) -faults "$(ONLY)"

stale: ## try ROUNDS (100) times to get a stale read from a former leader, without and with a learner
	RAFTKV_STALE_ROUNDS=$(ROUNDS) $(GO) test -count=1 -timeout 2h -v -run '^TestNoStaleRead$$' ./tests/cluster

scan: ## scan KEYS (1000000) keys and members during writes, kill -9 and restores, and count missing ones
	RAFTKV_SCAN_KEYS=$(KEYS) $(GO) test -count=1 -timeout 30m -v -run '^TestScanDuringWrites$$' ./tests/cluster

limits: ## try to exceed every limit with very large requests, and print which limits held
	RAFTKV_LIMITS=full $(GO) test -count=1 -timeout 30m -v ./tests/limits

security: ## try to get access without a password and as a user with few rights, and print the results
	$(GO) test -count=1 -timeout 30m -v ./tests/security

compat: redis valkey ## run COMMANDS (1000000) random commands here and on a real Redis, and compare all replies; AGAINST=7.0 SEED=n ONLY=hash; ONLY=clients for several that wait, ONLY=scripts for Lua
	$(GO) run ./tests/compat/run -against $(AGAINST) -commands $(COMMANDS) -seed $(SEED) -only "$(ONLY)"

clients: redis programs ## run real clients through kill -9, SIGTERM and a partition, here and on Redis, and print errors and pauses; ONLY=ioredis,sentinel,kill
	@$(GO) run ./tests/clients/run -only "$(ONLY)"

model: ## visit every state of a model of the commit rule, within larger bounds than make test; takes 1 GB
	RAFTKV_MODEL=large $(GO) test -count=1 -timeout 30m -v ./tests/model

powerloss: ROUNDS = 20
powerloss: ## cut the power of one and of three nodes ROUNDS (20) times under load, and count lost writes; needs root
	RAFTKV_POWERLOSS_ROUNDS=$(ROUNDS) $(GO) test -count=1 -timeout 2h -v -run '^TestPowerLoss(WhileTheLeaderWrites)?$$' ./tests/disk

SLOW := .build/raftkv-slowdisk
bench: ROUNDS = 0
bench: build peers ## compare the speed with Redis, Valkey and etcd; ONLY=disks,memory DELAY=0,1ms ROUNDS=7 LONG=1s QUICK=1 WITHOUT=etcd DATA=DIR
	$(if $(DELAY),$(GO) build -tags slowdisk -ldflags "$(LDFLAGS)" -o $(SLOW) ./cmd/raftkv)
	PATH="$(CURDIR)/$(ETCD)/usr/bin:$$PATH:$(CURDIR)/$(VALKEY)/usr/bin" $(GO) run ./tests/bench/run -raftkv ./raftkv -rounds $(ROUNDS) -long $(LONG) \
		-only "$(ONLY)" -without "$(WITHOUT)" -data "$(DATA)" $(if $(QUICK),-quick) $(if $(DELAY),-delay "$(DELAY)" -slow $(SLOW))

moving: ROUNDS = 3
moving: redis ## time backup, restore and import of KEYS (1000000) values of SIZE (100) bytes on NODES (3), beside Redis, in ROUNDS (3); DATA=DIR
	$(GO) run ./tests/bench/moving -keys $(KEYS) -size $(SIZE) -nodes $(NODES) -rounds $(ROUNDS) -data "$(DATA)"

KUBERNETES := .build/packaging/kubernetes
test-release: release redis packaging-tools ## test a release, build it again, and check it with lintian, buildah and Kubernetes; needs root
	@absent=$(call absent,buildah jq lintian openssl); [ -z "$$absent" ] || { apt-get -qq update && apt-get -qq install -y --no-install-recommends $$absent; }
	@[ -x $(KUBERNETES)/bin/kube-apiserver ] || micromamba create -y -q -p "$(CURDIR)/$(KUBERNETES)" -c conda-forge kubernetes-server=1.34 kubernetes-client=1.34 etcd
	RAFTKV_TEST_RELEASE="$(abspath $(RELEASE))" $(GO) test -count=1 -v ./tests/packaging
	PATH="$(CURDIR)/$(PACKAGING)/bin:$(CURDIR)/$(KUBERNETES)/bin:$$PATH" sh tests/packaging/release.sh "$(abspath $(RELEASE))"

cover: ## run all tests, and print the coverage of each function
	$(GO) test -timeout 20m -coverprofile=cover.out ./...
	$(GO) tool cover -func=cover.out

docs: ## update the lists of commands and settings in cmd/server/docs from the declarations
	$(GO) run ./cmd/server/docs/generate cmd/server/docs

clean: ## remove the binary, the data of make run and cover.out, but not the results of make bench
	rm -rf raftkv data/run cover.out
	@rmdir data 2>/dev/null || true

# The tests compare with the real Redis. Debian's redis-tools includes the server under the name
# redis-check-rdb, and does not start a service.
redis:
	@if ! command -v redis-check-rdb >/dev/null && ! command -v redis-server >/dev/null; then \
		if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
			echo "installing redis-tools for the tests"; \
			{ apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends redis-tools; } >/dev/null \
				|| echo "redis-tools could not be installed"; \
		fi; \
	fi

# RaftKV follows Redis 7.2, which is not in Debian. Its successor Valkey 8.0 is in the backports. It
# is only unpacked, and uses the libraries that redis-tools has installed.
VALKEY := .build/valkey
valkey: redis
	@if ! command -v valkey-check-rdb >/dev/null && ! command -v valkey-server >/dev/null \
		&& ! [ -x $(VALKEY)/usr/bin/valkey-check-rdb ] && [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
		echo "unpacking valkey-tools for the tests"; \
		sh tests/realredis/valkey.sh $(VALKEY) || echo "valkey-tools could not be unpacked"; \
	fi

# Older and newer servers, from which data moves in and to which it moves out.
SERVERS := redis-server=6.2.6 redis-server=7.2.11 redis-server=7.4.7 redis-server=8.8.0 valkey-server=9.1.0
server-dir = .build/servers/$(subst =,-,$(1))
servers-absent = $(strip $(foreach s,$(SERVERS),$(if $(wildcard $(call server-dir,$(s))/bin/redis-server),,$(s))))
servers:
	@$(foreach s,$(servers-absent),! command -v micromamba >/dev/null || { echo "installing $(s) for the tests"; \
		micromamba create -y -q -p "$(CURDIR)/$(call server-dir,$(s))" -c conda-forge $(s) >/dev/null || echo "$(s) could not be installed"; };)

# tests/packaging starts a systemd in namespaces, and has Helm and Compose read their files.
PACKAGING := .build/packaging/tools
packaging-tools:
	@absent=$(call absent,adduser iproute2 systemd); \
	if [ -n "$$absent" ] && [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
		echo "installing$$absent for the tests"; \
		{ apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends $$absent; } >/dev/null \
			|| echo "$$absent could not be installed"; \
	fi
	@if ! [ -x $(PACKAGING)/bin/helm ] && command -v micromamba >/dev/null; then \
		echo "installing helm and docker-compose for the tests"; \
		micromamba create -y -q -p "$(CURDIR)/$(PACKAGING)" -c conda-forge kubernetes-helm=4.2.0 docker-compose=5.5.1 >/dev/null \
			|| echo "they could not be installed"; \
	fi

# The bench and its test count waits for the disk with strace.
strace:
	@if ! command -v strace >/dev/null && [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
		echo "installing strace for the bench"; \
		{ apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends strace; } >/dev/null \
			|| echo "strace could not be installed"; \
	fi

# The bench counts system calls with perf.
perf:
	@if ! command -v perf >/dev/null && [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
		echo "installing linux-perf for the bench"; \
		{ apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends linux-perf; } >/dev/null \
			|| echo "linux-perf could not be installed"; \
	fi

# Programs that people run on Redis, for tests/programs, and client libraries, for tests/clients: from
# Debian, and for Node.js from npm.
PROGRAMS := php-cli php-illuminate-bus php-illuminate-cache php-illuminate-config php-illuminate-events \
	php-illuminate-queue php-illuminate-redis php-redis php-symfony-cache php-symfony-lock \
	python3-celery python3-channels-redis python3-django-redis python3-limits python3-rq ruby-sidekiq
LIBRARIES := libredis-perl lua-redis lua5.1 php-cli php-predis php-redis python3-redis ruby ruby-redis
absent = $$(for name in $(1); do dpkg -s $$name >/dev/null 2>&1 || printf ' %s' $$name; done)
# These take a directory of tests, and the directory for its packages. npm ci begins by removing
# node_modules, so the copy of the lock file in there says that it went to its end.
npm-ready = cmp -s $(1)/testdata/package-lock.json $(2)/node_modules/installed.json
npm-install = if command -v npm >/dev/null && ! $(npm-ready); then \
		echo "installing packages for Node.js into $(2) for the tests"; \
		mkdir -p $(2) && cp $(1)/testdata/package*.json $(2) \
			&& (cd $(2) && npm ci --no-audit --no-fund --silent && cp package-lock.json node_modules/installed.json) \
			|| echo "they could not be installed"; \
	fi
NODE := .build/node
CLIENTS_NODE := .build/clients/node
programs:
	@if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
		absent=$(call absent,$(sort $(PROGRAMS) $(LIBRARIES))); \
		command -v npm >/dev/null || absent="$$absent nodejs npm"; \
		if [ -n "$$absent" ]; then \
			echo "installing$$absent for the tests"; \
			{ apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends $$absent; } >/dev/null \
				|| echo "$$absent could not be installed"; \
		fi; \
	fi
	@$(call npm-install,tests/programs,$(NODE))
	@$(call npm-install,tests/clients,$(CLIENTS_NODE))

# The bench also compares with etcd. Debian's etcd-server would start a service when installed, so
# it is only unpacked.
ETCD := .build/etcd
peers: redis valkey strace perf
	@if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
		if ! command -v etcd >/dev/null && ! [ -x $(ETCD)/usr/bin/etcd ]; then \
			echo "unpacking etcd-server for the bench"; \
			{ apt-get -qq update && mkdir -p $(ETCD) && cd $(ETCD) && apt-get -qq download etcd-server \
				&& dpkg -x etcd-server_*.deb . && rm etcd-server_*.deb; } >/dev/null 2>&1 \
				|| echo "etcd-server could not be fetched"; \
		fi; \
	fi

left-out:
	@left=; \
	if ! { redis-server --version || redis-check-rdb --version; } 2>/dev/null | grep -q '7\.0\.15'; then \
		echo "LEFT OUT: the comparison with the real Redis (install redis-tools, version 7.0.15)"; left=1; \
	fi; \
	if ! { valkey-server --version || valkey-check-rdb --version || $(VALKEY)/usr/bin/valkey-check-rdb --version; } 2>/dev/null | grep -q 'v=8\.'; then \
		echo "LEFT OUT: the comparison with Redis 7.2 (install Valkey 8)"; left=1; \
	fi; \
	if [ -n "$(servers-absent)" ]; then \
		echo "LEFT OUT: moving data from and to $(servers-absent) (install micromamba; it fetches them)"; left=1; \
	fi; \
	if [ "$$(id -u)" != 0 ] || ! [ -x /lib/systemd/systemd ] || ! (PATH="$(PACKAGING)/bin:$$PATH"; command -v helm && command -v docker-compose) >/dev/null; then \
		echo "LEFT OUT: the package, the image and the chart, tests/packaging (they need root, systemd, helm and docker-compose)"; left=1; \
	fi; \
	if ! command -v strace >/dev/null; then \
		echo "LEFT OUT: counting waits for the disk, tests/bench (install strace)"; left=1; \
	fi; \
	if ! command -v redis-cli >/dev/null || ! command -v curl >/dev/null; then \
		echo "LEFT OUT: the commands of the manual, and what redis-cli shows (install redis-tools and curl)"; left=1; \
	fi; \
	absent=$(call absent,$(PROGRAMS)); \
	if [ -n "$$absent" ]; then \
		echo "LEFT OUT: programs on Redis, tests/programs (install$$absent)"; left=1; \
	fi; \
	if ! $(call npm-ready,tests/programs,$(NODE)); then \
		echo "LEFT OUT: BullMQ, socket.io and ioredis, tests/programs (install npm; it fetches them)"; left=1; \
	fi; \
	absent=$(call absent,$(LIBRARIES)); \
	if [ -n "$$absent" ]; then \
		echo "LEFT OUT: client libraries, tests/clients (install$$absent)"; left=1; \
	fi; \
	if ! $(call npm-ready,tests/clients,$(CLIENTS_NODE)); then \
		echo "LEFT OUT: ioredis, iovalkey and node-redis, tests/clients (install npm; it fetches them)"; left=1; \
	fi; \
	if ! unshare -n true 2>/dev/null && ! unshare -Urn true 2>/dev/null; then \
		echo "LEFT OUT: the cluster and clients under faults, tests/chaos and tests/clients (they need Linux, and root or user namespaces)"; left=1; \
	fi; \
	if [ "$$(id -u)" != 0 ] || ! command -v mkfs.ext4 >/dev/null || ! [ -e /dev/loop-control ]; then \
		echo "LEFT OUT: power loss, tests/disk (it needs root, mkfs.ext4 and loop devices)"; left=1; \
	fi; \
	if [ "$$(id -u)" != 0 ]; then \
		echo "LEFT OUT: full disks, tests/cluster and cluster/logstore (they need root)"; left=1; \
	fi; \
	if ! unshare -n sh -c 'ip link set lo up && command -v nsenter bash' >/dev/null 2>&1; then \
		echo "LEFT OUT: protected mode from another address, tests/security (it needs root, iproute2 and util-linux)"; left=1; \
	fi; \
	[ -z "$$left" ] || [ "$$CI" != true ]
