# Varve's build and tests. `make help` lists the targets.

KAFKA_HOME ?= $(HOME)/.cache/varve-reference-kafka

.PHONY: help run build build-all test test-all test-race test-unraced test-sweeps test-clients test-e2e test-cluster test-authorization test-transactions test-pipelines test-together test-postgres test-stores test-upgrade test-differential fuzz bench staticcheck vet simulate simulate-mutants
.PHONY: packages test-install test-bench

run: build ## build varve and start a broker for development
	bin/varve dev

build: ## make bin/varve
	CGO_ENABLED=0 go build -ldflags "-X main.version=$$(git describe --always --dirty 2>/dev/null || echo unknown)" -o bin/varve ./cmd/varve

packages: ## .deb, .rpm and archives in dist/; TARGETS=linux/amd64 for one system, VERSION=1.2.3 for another version than git's
	deploy/packages/build.sh

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /\1\t/p' $(MAKEFILE_LIST)

vet: ## go vet, end-to-end programs included
	go vet ./...
	go vet -tags e2e ./e2e/...

test: vet ## the tests a contributor needs; they bring their own Postgres and MinIO
	go test -timeout 20m ./... ./testdata/flights

test-all: staticcheck test-unraced test-race test-sweeps test-clients test-differential test-together test-bench fuzz build-all ## everything, real clients and MinIO included; .ci/install installs what it needs

build-all: ## cross builds
	GOOS=linux GOARCH=arm64 CGO_ENABLED=0 go build -o /dev/null ./cmd/varve
	GOOS=darwin GOARCH=arm64 CGO_ENABLED=0 go build -o /dev/null ./cmd/varve

STATICCHECK = honnef.co/go/tools/cmd/staticcheck@v0.8.2

staticcheck: vet ## static analysis
	GOFLAGS= go run $(STATICCHECK) ./...

# Counted, not timed: when -fuzztime is a duration, go's coordinator may report its own deadline as a failure (golang/go#75804).
FUZZ_INPUTS ?= 20000

fuzz: ## each fuzz target for some thousand inputs
	@for pkg in commitlog commitlog/record tiering server security; do \
	  for target in $$(grep -ho '^func Fuzz[A-Za-z0-9]*' $$pkg/*_test.go | cut -c6-); do \
	    n=$(FUZZ_INPUTS); case $$pkg.$$target in *.FuzzRecovery|security.*) n=2000;; esac; echo "fuzzing $$pkg $$target"; \
	    go test ./$$pkg -run '^$$' -fuzz "^$$target$$" -fuzztime $${n}x -fuzzminimizetime 10x || exit 1; done; done

bench: build ## Varve and Kafka side by side: about an hour; writes docs/benchmarks.md
	go run ./bench -out docs/benchmarks.md

test-bench: build ## whether the measures of restore, segments, checkpoints and fork still work, on a small history
	go run ./bench -pairs 1 -history-partitions 60 -history-segments 1200 -fork-gib 16 -measures restore,segments,checkpoints,fork

# Races need goroutines. What has one alone, and only counts, costs minutes here; so do large objects, which the tests with
# a real store have.
RACE_SKIP = ^TestStoresThatPeopleHave$$/.*/^large$$|^TestPowerLoss|^TestDump|^TestOneFlippedBit
RACE_SKIP_TOO ?=

test-race: ## the same with the race detector; RACE_SKIP_TOO="^TestFaults" leaves more out
	go test -race -timeout 40m -skip '$(RACE_SKIP)$(if $(RACE_SKIP_TOO),|$(RACE_SKIP_TOO))' \
	  $$(go list ./... | grep -v -e /internal/lint -e /internal/archtest -e /commitlog/record) ./testdata/flights

# These are the packages that test-race leaves out, and the console, whose limits of time hold only without the detector.
test-unraced:
	go test ./internal/lint ./internal/archtest ./commitlog/record ./console

SWEEP_STEPS ?= 3

test-sweeps: ## an erasure, a restore and a join with a fault at each of their writes, and all sequences of three steps of forks, deletions and sweeps; SWEEP_STEPS=4 for longer ones
	go test ./tiering -run '^(TestErasureSurvivesAFailureAtEveryWrite|TestEverySequence)$$' -count=1 -v -timeout 1h -steps $(SWEEP_STEPS)
	go test ./internal/cli -run '^(TestFaultsOfA(Restore|Join)|TestARestoreIsKilledWhileItMakesTables)$$' -count=1 -timeout 1h -restore.all

SIMULATE_FLAGS ?=

simulate: ## made-up histories of one partition under all kinds of faults, without and with transactions, for a minute each; SIMULATE_FLAGS="-for 8h", or "-histories 100000 -seed 7"
	go test ./replica -run '^TestSimulate' -count=1 -v -timeout 0 $(or $(SIMULATE_FLAGS),-for 1m)

simulate-mutants: ## whether the simulation and the tests find mistakes that are planted in the code, one at a time; SIMULATE_FLAGS="-only eligible -histories 1000000"
	go test ./e2e/mutants -run '^TestMistakesAreFound$$' -count=1 -v -timeout 0 -find $(SIMULATE_FLAGS)

CLIENT_FLAGS ?=

test-clients: build ## every client library and Kafka's tools against one broker and three; CLIENT_FLAGS="-client kafkajs" for one, -update for docs/clients.md
	testdata/clients/clients.sh install
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -v -timeout 25m ./e2e/clients $(CLIENT_FLAGS)
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 ./e2e/tools

test-e2e: build ## kill -9, lost disks and Kafka's own log reader against the binary; needs kcat, Java and the kit in testdata/kafka
	testdata/clients/clients.sh install
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -timeout 30m ./e2e/chaos ./e2e/disk ./e2e/demo ./e2e/faults ./e2e/kafkalog ./e2e/security ./e2e/volume ./e2e/wire

DIFFERENTIAL_FLAGS ?=

test-differential: build test-authorization ## thousands of made-up sequences of requests to Varve and to Kafka; DIFFERENTIAL_FLAGS="-seed 7" for one, "-from 1000 -sequences 500" for others
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -v -timeout 30m ./e2e/differential $(DIFFERENTIAL_FLAGS)

AUTHORIZATION_FLAGS ?=

test-authorization: build ## who may do what, asked of Varve and of Kafka: a minute; AUTHORIZATION_FLAGS="-as topic-read" for some users, -all-versions for more
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -v -timeout 15m ./e2e/authorization $(AUTHORIZATION_FLAGS)

CLUSTER_FLAGS ?=

test-cluster: build ## a cluster of three under one fault after the other, ten minutes; CLUSTER_FLAGS="-long 10m -seed 7" for more
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -timeout 6h ./e2e/cluster $(CLUSTER_FLAGS)

test-postgres: test-stores ## the oldest and the newest Postgres, behind PgBouncer, and set up for other applications: four minutes
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -timeout 15m ./e2e/postgres

test-stores: build
	testdata/postgres/postgres.sh install
	for major in $$(testdata/postgres/postgres.sh list); do \
	  VARVE_TEST_POSTGRES=$$(testdata/postgres/postgres.sh programs $$major) go test -count=1 -timeout 10m ./metadata/postgres || exit 1; done

TOGETHER_FLAGS ?=

# All suites against the binary that need no Kafka beside them for long. They wait most of the time: two at once end
# sooner, if the longest begins.
test-together: build container-tools
	testdata/postgres/postgres.sh install
	testdata/clients/clients.sh install
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -timeout 40m $(TOGETHER_FLAGS) ./e2e/cluster ./e2e/demo ./e2e/upgrade \
	  ./e2e/pipelines ./e2e/install ./e2e/faults ./e2e/kafkalog ./e2e/transactions ./e2e/postgres ./e2e/volume ./e2e/security ./e2e/disk \
	  ./e2e/chaos ./e2e/wire ./e2e/restore ./e2e/dashboards ./e2e/console ./e2e/movein ./e2e/container ./e2e/helm

test-install: ## each kind of package installed, upgraded and removed in a copy of this machine; the README's first day; needs root and rpm
	go test -tags e2e -count=1 -v -timeout 20m ./e2e/install

TRANSACTION_FLAGS ?=

test-transactions: build ## exactly-once under faults; TRANSACTION_FLAGS="-records 1000000 -timeout 2h" for the long form
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -timeout 15m ./e2e/transactions $(TRANSACTION_FLAGS)

.PHONY: container-tools test-container test-helm

container-tools:
	testdata/containers/tools.sh install

test-container: build container-tools ## the image and deploy/compose.yaml in a Docker engine of the test's own; needs root
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -timeout 15m ./e2e/container

test-helm: build container-tools ## the Helm chart against Kubernetes' types, and three brokers started from it
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -timeout 15m ./e2e/helm

PIPELINE_FLAGS ?=

test-pipelines: build ## exactly-once with Kafka Streams, Flink and Kafka's copier, under faults; PIPELINE_FLAGS="-run TestCopiers -records 1000000 -timeout 2h" for the long form
	testdata/clients/clients.sh install
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -v -timeout 15m ./e2e/pipelines $(PIPELINE_FLAGS)

test-upgrade: build ## released brokers replaced by these, and back, under load: three minutes; needs the git history
	VARVE_BINARY=$(CURDIR)/bin/varve go test -tags e2e -count=1 -v -timeout 20m ./e2e/upgrade
