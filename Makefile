# Varve's build and tests. `make help` lists the targets, and docs/internals/testing.md explains the levels of tests.

# The binary, tests, packages and earlier releases are built alike, so that they share one build cache.
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out -trimpath,$(shell go env GOFLAGS)) -trimpath

# gotestsum runs go test, and prints each package as it ends. No test may ask the machine's metadata service for
# credentials.
GOTESTSUM = bin/gotestsum
GO_TEST = AWS_EC2_METADATA_DISABLED=true $(GOTESTSUM) --format $(if $(filter -v,$(FLAGS)),standard-verbose,pkgname) \
  --format-hide-empty-pkg --format-icons text --hide-summary skipped -- -vet=off -timeout 30m

# Tests often wait, so more of them run at once than there are cores. With many more, they would starve each other until
# the brokers' own timeouts expire.
PARALLEL = -p $$(($$(getconf _NPROCESSORS_ONLN) + 1)) -parallel 4

# Go compiles and links a binary for each package, however quick its tests are. So make test has a fixed list: the
# scenarios of every feature, and the data path. The longest packages begin first.
CORE = ./internal/test/scenario ./server ./tiering ./coordinator/... ./commitlog/... ./backup ./replica/... ./ingest \
  ./fetch ./metadata ./membership ./tiering/internal/... ./tiering/cache ./tiering/file
PACKAGES = ./...
test: PACKAGES = $(CORE)
test-others: PACKAGES = $(filter-out $(shell go list $(CORE)),$(shell go list $(ALL)))

# What ./... stands for. The longest packages begin first, and so do those that mostly wait.
ALL = ./internal/test/scenario ./tiering/s3 ./tiering/minio ./server ./tiering ./... ./testdata/flights
SELECTED = $(patsubst ./...,$(ALL),$(PACKAGES))

.NOTPARALLEL:
.PHONY: run build packages help lint test test-others test-all test-race test-long test-sql test-e2e test-bench fuzz
.PHONY: rules vet staticcheck golangci-lint apidiff model simulate simulate-mutants bench

run: build ## build varve and start a broker for development
	bin/varve dev

build: ## make bin/varve
	go build -ldflags "-X main.version=$$(git describe --always --dirty 2>/dev/null || echo unknown)" -o bin/varve ./cmd/varve

packages: ## .deb, .rpm and archives in dist/; TARGETS=linux/amd64 for one system, VERSION=1.2.3 for another version than git's
	deploy/packages/build.sh

$(GOTESTSUM):
	GOBIN="$(CURDIR)/bin" go install gotest.tools/gotestsum@v1.13.0

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /\1\t/p' $(MAKEFILE_LIST) | expand -t 18

lint: rules vet staticcheck golangci-lint apidiff ## the project's rules, go vet, staticcheck, golangci-lint on new lines, and the Go API against the releases

rules:
	go test -vet=off -count=1 -timeout 0 ./internal/test/lint

golangci-lint:
	.ci/lint

apidiff:
	go test -C .ci/apicompare -timeout 0 ./...
	.ci/apidiff

vet:
	go vet $(SELECTED)
	go vet -tags e2e ./e2e/...
	go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
	go vet -C .ci/apicompare ./...

staticcheck:
	go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...

test: $(GOTESTSUM) ## the data path and a scenario of every feature; needs only Go. PACKAGES=./... for every package
	$(GO_TEST) $(PARALLEL) -short $(SELECTED) $(FLAGS)

test-others: $(GOTESTSUM) ## the packages that make test leaves out
	$(GO_TEST) $(PARALLEL) -short $(SELECTED) $(FLAGS)

test-all: ## everything, in parts; it continues after an interruption. PARTS="lint e2e-wire" for some, PARTS=--list
	.ci/test-all $(PARTS)

RACE_LEVEL ?= ci

test-race: $(GOTESTSUM) ## every package at the level of CI, with the race detector; RACE_LEVEL= for the level of make test
	CGO_ENABLED=1 VARVE_TEST_LEVEL=$(RACE_LEVEL) $(GO_TEST) -parallel 4 -count=1 -short -race $(SELECTED) $(FLAGS)

test-long: $(GOTESTSUM) ## all tests but the end-to-end ones, in their long forms, with MinIO
	$(GO_TEST) -parallel 4 -count=1 $(SELECTED) $(FLAGS)

test-sql: $(GOTESTSUM) ## the SQL tests on the oldest and the newest Postgres
	testdata/postgres/postgres.sh install
	for major in $$(testdata/postgres/postgres.sh list); do \
	  VARVE_TEST_POSTGRES=$$(testdata/postgres/postgres.sh programs $$major) \
	  $(GO_TEST) -parallel 4 -count=1 ./internal/store/... || exit 1; done

# Two suites run at once. The longest begin first, and those that mostly wait run beside those that keep the cores busy.
SUITES = cluster faults disk upgrade restore install clients transactions tables queues ...

test-e2e: build $(GOTESTSUM) ## the binary with real clients, Kafka and faults; one suite of e2e/: make test-cluster FLAGS="-v -run TestKill"
	$(if $(filter clients orchestrator pipelines mirror movein queues registry security tables,$(SUITES)),testdata/clients/clients.sh install)
	VARVE_BINARY=$(CURDIR)/bin/varve $(GO_TEST) -tags e2e -count=1 -p 2 $(addprefix ./e2e/,$(SUITES)) $(FLAGS)

test-%:
	$(MAKE) test-e2e SUITES=$*

test-bench: build ## whether the measures of long histories, sustained loads, replays, searches and takeovers still work, at a small size
	go run ./bench -pairs 1 -history-partitions 60 -history-segments 1200 -fork-gib 16 -measures restore,segments,checkpoints,fork
	go run ./bench -pairs 1 -aged-partitions 6 -aged-segments 3000 -aged-files 300 -measures aged
	go run ./bench -pairs 1 -length 3s -size 200 -systems varve -measures live-replay,live-erase,max-batches,max-rf3
	go run ./bench -pairs 1 -length 2s -warm 2s -systems varve -measures max-java,max-librdkafka
	go run ./bench -pairs 1 -length 1s -compare bin/varve,bin/varve -measures max-batches
	go run ./bench -pairs 1 -size 40 -search-mb 5 -measures replay-bucket,replay-slow-group,search
	go run ./bench -pairs 1 -length 1s -size 100 -measures amplification,state-restore,bucket-codecs
	go run ./bench -pairs 1 -takeover-partitions 60 -takeover-rate 2 -takeover-load 5s -takeover-settle 3s -measures takeover

# Counted, not timed: when -fuzztime is a duration, go's coordinator may report its own deadline as a failure (golang/go#75804).
FUZZ_INPUTS ?= 20000
FUZZ_TARGETS = .

fuzz: ## each fuzz target for some thousand inputs; FUZZ_TARGETS=REGEXP for some
	@grep -ro --include='*_test.go' '^func Fuzz[A-Za-z0-9]*' . | sed 's|/[^/]*:func | |' | while read -r pkg target; do \
	  echo $$target | grep -qE '$(FUZZ_TARGETS)' || continue; \
	  n=$(FUZZ_INPUTS); case $$pkg.$$target in *.FuzzRecovery|./security.*) n=2000;; esac; echo "fuzzing $$pkg $$target"; \
	  go test -vet=off $$pkg -run '^$$' -fuzz "^$$target$$" -fuzztime $${n}x -fuzzminimizetime 10x || exit 1; done

model: ## 300 sequences of all features against a model; FLAGS="-sequences 1000 -steps 60"
	go test ./internal/test/historymodel -run '^TestDrawnSequences$$' -count=1 -timeout 0 -parallel 4 $(or $(FLAGS),-sequences 300)

simulate: ## one partition under simulated faults, without and with transactions, a minute each; FLAGS="-for 8h", or "-histories 100000 -seed 7"
	go test ./replica -run '^TestSimulate' -count=1 -v -timeout 0 $(or $(FLAGS),-for 1m)

simulate-mutants: ## whether the simulation and the tests find mistakes that are planted in the code; FLAGS="-only eligible -histories 1000000"
	go test ./e2e/mutants -run '^TestMistakesAreFound$$' -count=1 -v -timeout 0 -find $(FLAGS)

bench: build ## Varve and Kafka in turns, operations and the aged cluster (three to four hours); writes docs/benchmarks.md
	go run ./bench -size 4096 -out docs/benchmarks.md $(FLAGS)
