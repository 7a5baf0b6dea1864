# requorum: `make` lists the targets. `make demo` and `make test` need only Go and make.
# Programs for tests are kept outside of the tree, in CACHE.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
export PATH := $(PATH):/usr/local/go/bin
# The program, the tests, the linter and the servers share what Go compiles, because all are built with these settings.
export CGO_ENABLED := 0
export GOFLAGS     := $(filter-out -trimpath,$(GOFLAGS)) -trimpath
# The tier of the targets that set no other. A plain `go test` plays the tier test.
export REQUORUM_TIER := $(or $(REQUORUM_TIER),ci)

GO      ?= go
CACHE   := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/requorum-test
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
COMMIT  := $(shell git rev-parse HEAD 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)
BUILD   := $(GO) build -buildvcs=false -ldflags '$(LDFLAGS)'

GOLANGCI_VERSION := 2.16.0
GOLANGCI         := $(CACHE)/golangci-lint-$(GOLANGCI_VERSION)/golangci-lint
GOTESTSUM_VERSION := 1.13.0
GOTESTSUM        := $(CACHE)/gotestsum-$(GOTESTSUM_VERSION)/gotestsum
NFPM_VERSION     := 2.49.1
NFPM             := $(CACHE)/nfpm-$(NFPM_VERSION)/nfpm
REGCTL_VERSION   := 0.12.1
REGCTL           := $(CACHE)/regctl-$(REGCTL_VERSION)/regctl
ACTIONLINT_VERSION := 1.7.12
ACTIONLINT       := $(CACHE)/actionlint-$(ACTIONLINT_VERSION)/actionlint

# Tests start the program, which the cache of test results does not notice, so they run each time. The linter includes
# vet. Without symbols, linking takes half of the time.
# Tests wait for elections most of the time, so one more runs than there are processors.
AT_ONCE   := $(shell expr $$(getconf _NPROCESSORS_ONLN) + 1)
TESTFLAGS := -count 1 -vet=off -ldflags=-s -p $(AT_ONCE) -parallel $(AT_ONCE)
# The race detector needs cgo, and so a C compiler. By default it lets each process wait a second before its end, and
# checks the pointer of each byte that zstd reads.
RACEFLAGS := -race -vet=off -ldflags=-s -gcflags=github.com/klauspost/compress/...=-d=checkptr=0
RACE      := $(shell printf '\043include <stdlib.h>\n' | gcc -E - >/dev/null 2>&1 && \
               echo CGO_ENABLED=1 GORACE=atexit_sleep_ms=0)
# The packages that take longest begin first, so that no processor is idle while the last one ends.
SLOWEST   := ./e2e ./restore ./internal/dbfile ./backup ./storage/s3 ./internal/etcd ./restore/local \
             ./schedules
RUNTESTS  := $(GOTESTSUM) --format pkgname --format-hide-empty-pkg --hide-summary skipped
# The packages that start goroutines, and those of them whose tests are quick under the race detector.
CONCURRENT = $(shell grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir=e2e --exclude-dir='*test' \
               '\bgo func|\.Go\b' . | xargs dirname | sort -u)
QUICK     := ./internal/etcd ./check ./internal/notify ./service \
             ./internal/progress ./restore ./schedules
# Finds the tests that `make test` has left out, in the events of that run.
LEFTOUT   := bin/leftout
RACED     := ./...

.DEFAULT_GOAL := help
.PHONY: help build demo readme check test test-full test-rest test-left-out race race-short race-concurrent
.PHONY: lint lint-workflow fmt vet clean packages servers

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build bin/requorum, one static binary
	$(BUILD) -o bin/requorum ./cmd/requorum

demo: build ## the whole job on this machine in a minute, nothing else needed
	./bin/requorum demo

readme: servers ## record the repair that README shows
	REQUORUM_TIER=nightly $(GO) test $(TESTFLAGS) -timeout 10m -run '^TestReadme$$' ./e2e -update

check: build fmt vet ## the inner loop: build, gofmt, vet, tests that start no servers
	$(GO) test -short -timeout 5m ./...

# Tests start thousands of short processes, which spend a third of their time on garbage collection by default.
check test test-rest test-thorough lab-hosts chaos stories: export GOGC := 400

test: export REQUORUM_TIER := test
test: servers $(GOTESTSUM) ## unit tests, and whole commands on real etcd and S3 servers; needs only Go
	@$(GO) build -buildvcs=false -o $(LEFTOUT) ./internal/etcdtest/leftout
	@$(RUNTESTS) --jsonfile bin/test.json \
	  --packages "$(SLOWEST) $$($(GO) list ./... | grep -vxF "$$($(GO) list $(SLOWEST))" | tr '\n' ' ')" \
	  -- $(TESTFLAGS) -timeout 40m
	@$(LEFTOUT) summary bin/test.json

test-full: test ## make test, then lint, race, other etcd versions, hosts, Patroni, a browser; installs packages
	@$(MAKE) --no-print-directory test-rest

test-rest: packages servers fmt lint # what test-full adds after make test
	@$(MAKE) --no-print-directory -j 2 race-short test-left-out

test-left-out: $(GOTESTSUM)
	@$(RUNTESTS) --jsonfile bin/test-rest.json --packages "$$($(LEFTOUT) packages bin/test.json)" \
	  -- $(TESTFLAGS) -timeout 60m -run "$$($(LEFTOUT) pattern bin/test.json)"
	@$(LEFTOUT) confirm bin/test.json bin/test-rest.json

race-short: $(GOTESTSUM) # the tests that start no servers, under the race detector; Go caches the results
	$(if $(RACE),$(RACE) $(RUNTESTS) --packages "$(QUICK)" -- $(RACEFLAGS) -short -timeout 40m -skip ScanBoundsResponses, \
	  @echo "no C compiler here: no test runs under the race detector")

race-concurrent: $(GOTESTSUM) # the same for all packages that start goroutines
	$(or $(RACE),$(error install a C compiler: the race detector needs it)) \
	  $(RUNTESTS) --packages "$(CONCURRENT)" -- $(RACEFLAGS) -short -timeout 55m

race: packages servers ## every test under the race detector, for an hour (RACED='./restore -run Killed')
	$(or $(RACE),$(error install a C compiler: the race detector needs it)) \
	  $(GO) test $(RACEFLAGS) -count 1 -timeout 90m -p 2 $(RACED)

lint: $(GOLANGCI) ## golangci-lint, which includes vet
	$(GOLANGCI) run --allow-parallel-runners ./...

fmt:
	@bad=$$(gofmt -l .); if [ -n "$$bad" ]; then echo "gofmt would change these, run gofmt -w on them:"; echo "$$bad"; exit 1; fi

vet:
	$(GO) vet ./...

include deploy/release.mk e2e/labs.mk

lint-workflow: $(ACTIONLINT) ## check the workflow for GitHub with actionlint
	$(ACTIONLINT) .github/workflows/*.yml

clean: ## remove what was built; programs for tests stay in the cache directory
	rm -rf bin dist coverage.out

packages:
	@.ci/install-packages

servers:
	$(GO) run ./internal/etcdtest/prepare

$(GOTESTSUM):
	GOBIN=$(@D) $(GO) install gotest.tools/gotestsum@v$(GOTESTSUM_VERSION)

$(GOLANGCI):
	GOBIN=$(@D) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(GOLANGCI_VERSION)

# These two run on this machine, also if GOARCH selects a package for another one.
$(NFPM):
	GOOS= GOARCH= GOBIN=$(@D) $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@v$(NFPM_VERSION)

$(REGCTL):
	GOOS= GOARCH= GOBIN=$(@D) $(GO) install github.com/regclient/regclient/cmd/regctl@v$(REGCTL_VERSION)

$(ACTIONLINT):
	GOBIN=$(@D) $(GO) install github.com/rhysd/actionlint/cmd/actionlint@v$(ACTIONLINT_VERSION)
