# requorum: `make` lists the targets. Go, git and make are enough to start; `make test` installs the
# rest, or says what is missing. Programs for tests are kept outside of the tree, in CACHE.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
export PATH := $(PATH):/usr/local/go/bin
# The program, the tests, the linter and the servers share what Go compiles, because all are built with these settings.
export CGO_ENABLED := 0
export GOFLAGS     := $(filter-out -trimpath,$(GOFLAGS)) -trimpath

GO      ?= go
CACHE   := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/requorum-test
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
COMMIT  := $(shell git rev-parse HEAD 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)
BUILD   := $(GO) build -buildvcs=false -ldflags '$(LDFLAGS)'

GOLANGCI_VERSION := 2.15.0
GOLANGCI         := $(CACHE)/golangci-lint-$(GOLANGCI_VERSION)/golangci-lint
GOTESTSUM_VERSION := 1.13.0
GOTESTSUM        := $(CACHE)/gotestsum-$(GOTESTSUM_VERSION)/gotestsum
APIDIFF_VERSION  := 0.0.0-20261121134650-e1094eeca1b5
APIDIFF          := $(CACHE)/apidiff-$(APIDIFF_VERSION)/apidiff
NFPM_VERSION     := 2.48.0
NFPM             := $(CACHE)/nfpm-$(NFPM_VERSION)/nfpm
REGCTL_VERSION   := 0.12.0
REGCTL           := $(CACHE)/regctl-$(REGCTL_VERSION)/regctl
ACTIONLINT_VERSION := 1.7.12
ACTIONLINT       := $(CACHE)/actionlint-$(ACTIONLINT_VERSION)/actionlint
# Programs that compile with the packages of this commit must keep compiling.
API_COMMIT       := 06bab3229cf8b83ffe4202f3b55f3366b2b294bc

# Debian packages whose programs tests call: a restore without requorum.
PACKAGES := age zstd jq
# And what others call that are skipped without: promtool, for alert rules.
OPTIONAL := prometheus

# What the Patroni lab runs. Without root or Debian the lab is skipped.
LAB_PACKAGES := patroni python3-etcd python3-idna postgresql-15
# The browser in which tests look at the reports of drills. Without it, or without Debian, they do not.
PAGE_PACKAGES := chromium

# Programs for tests on several hosts: network namespaces with SSH servers, and whole systems with systemd. Without root
# or Debian, these tests are skipped.
HOST_PACKAGES := openssh-server sudo iproute2 nftables systemd-container debootstrap
HOST_PROGRAMS := sshd sudo ip nft systemd-nspawn debootstrap

# The S3 servers of lab-stores. The directory gets a new number when the packages change.
STORE_PACKAGES := minio-server=2025.01.20.14.49.07 seaweedfs=4.18 rclone=1.73.3
STORES         := $(CACHE)/stores-1
AZURITE_VERSION := 3.35.0
AZURITE         := $(CACHE)/azurite-$(AZURITE_VERSION)/node_modules/.bin/azurite-blob

# What lab-release runs. These Debian packages are only unpacked, so that no daemon starts on this machine.
RUNTIME_PACKAGES := containerd runc qemu-user-static
RUNTIMES         := $(CACHE)/runtimes-1

# What lab-kubernetes runs: Kubernetes from conda-forge, and Debian packages that are only unpacked.
KUBE_VERSION  := 1.34.3
KUBE          := $(CACHE)/kubeadm-$(KUBE_VERSION)
NODE_PACKAGES := containerd runc containernetworking-plugins busybox-static tini
NODE          := $(CACHE)/node-1
HELM_VERSION  := 4.2.0
HELM          := $(CACHE)/helm-$(HELM_VERSION)/bin/helm
RUN           := .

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
SLOWEST   := ./restore ./e2e ./e2e/hosts ./e2e/patroni ./internal/dbfile ./backup ./storage/s3 ./internal/cluster \
             ./restore/local ./schedules
# A directory for the names of tests that failed once and then passed alone. Without it, no test is repeated.
UNSTABLE  :=
RUNTESTS   = $(GOTESTSUM) --format pkgname --format-hide-empty-pkg --hide-summary skipped \
               $(if $(UNSTABLE),--rerun-fails=1 --rerun-fails-run-root-test --rerun-fails-report=$(UNSTABLE)/$@)
# The packages that start goroutines, and those of them whose tests are quick under the race detector.
CONCURRENT = $(shell grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir=e2e --exclude-dir='*test' \
               '\bgo func|\.Go\b' . | xargs dirname | sort -u)
QUICK     := ./internal/cluster ./internal/health ./internal/notify ./internal/progress ./internal/service ./restore \
             ./schedules
RACED     := ./...
FUZZTIME  := 10s
SOAK      := 4m
ROUNDS    := 1000
SEED      := $(shell date +%s)
MBPS      := 125
HISTORIES := 40
BENCH     := Tools|Capture
# For lab and stories: the seeds to play instead of the scenarios (7,100-159), how many labs run at once, the commit
# whose program runs instead of this tree's, and whether a failing story is shrunk.
SEEDS     :=
LABS      := $(if $(SEEDS),6,3)
WITH      :=
SHRINK    := yes

.DEFAULT_GOAL := help
.PHONY: lab lab-danger lab-kubernetes lab-stores help build demo check test test-thorough test-all race race-short lint fmt vet bench bench-fast bench-disk fuzz soak chaos stories clean packages servers

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build bin/requorum, one static binary
	$(BUILD) -o bin/requorum ./cmd/requorum

demo: build ## the whole job on this machine in a minute, nothing else needed
	./bin/requorum demo

check: build fmt vet ## the inner loop: build, gofmt, vet, tests that start no servers
	$(GO) test -short -timeout 5m ./...

# Tests start thousands of short processes, which spend a third of their time on garbage collection by default.
check test chaos stories: export GOGC := 400

test: packages servers fmt lint ## what CI runs: lint, and the tests on real etcd and S3 servers
	@$(MAKE) --no-print-directory -j 2 race-short test-all

test-thorough: ## the same, with the longest tests, kills at every step, and more under the race detector
	REQUORUM_THOROUGH=1 $(MAKE) --no-print-directory test

test-all: $(GOTESTSUM)
	$(RUNTESTS) --packages "$(SLOWEST) $$($(GO) list ./... | grep -vxF "$$($(GO) list $(SLOWEST))" | tr '\n' ' ')" \
	  -- $(TESTFLAGS) -timeout 40m

race-short: $(GOTESTSUM) # the tests that start no servers, under the race detector; Go caches the results
	$(if $(RACE),$(RACE) $(RUNTESTS) --packages "$(if $(REQUORUM_THOROUGH),$(CONCURRENT),$(QUICK))" -- \
	  $(RACEFLAGS) -short -timeout 40m $(if $(REQUORUM_THOROUGH),,-skip ScanBoundsResponses), \
	  @echo "no C compiler here: no test runs under the race detector")

race: packages servers ## every test under the race detector, for an hour (RACED='./restore -run Killed')
	$(or $(RACE),$(error install a C compiler: the race detector needs it)) \
	  $(GO) test $(RACEFLAGS) -count 1 -timeout 90m -p 2 $(RACED)

lint: $(GOLANGCI) lint-api ## golangci-lint, with the rules of which package may import what, and apidiff
	$(GOLANGCI) run --allow-parallel-runners ./...

# The old API is read once and kept in CACHE, without the directories that have nothing to import. apidiff exits with 0
# whatever it finds, so its output decides.
.PHONY: lint-api
lint-api: $(APIDIFF)
	@if ! git cat-file -e '$(API_COMMIT)^{commit}' 2>/dev/null; then \
	  echo "the Go API is not checked: this clone lacks commit $(API_COMMIT)"; exit 0; \
	fi; \
	module=$$($(GO) list -m); old=$(dir $(APIDIFF))$(API_COMMIT)-$$($(GO) env GOVERSION | cut -d ' ' -f 1).api; \
	if [ ! -e "$$old" ]; then \
	  tree=$$(mktemp -d); trap 'rm -rf "$$tree" "$$old.$$$$"' EXIT; \
	  git archive $(API_COMMIT) -- . ':!cmd' ':!deploy' ':!docs' ':!e2e' | tar -x -C "$$tree"; \
	  (cd "$$tree" && $(APIDIFF) -m -w "$$old.$$$$" "$$module"); \
	  mv "$$old.$$$$" "$$old"; \
	fi; \
	changes=$$($(APIDIFF) -m -incompatible "$$old" "$$module" 2> >(grep -v '^Ignoring internal package' >&2)); \
	if [ -n "$$changes" ]; then \
	  echo "these changes break programs that compile with commit $(API_COMMIT); see CONTRIBUTING.md:"; \
	  echo "$$changes"; exit 1; \
	fi

fmt:
	@bad=$$(gofmt -l .); if [ -n "$$bad" ]; then echo "gofmt would change these, run gofmt -w on them:"; echo "$$bad"; exit 1; fi

vet:
	$(GO) vet ./...

bench: bench-fast ## bench-fast and bench-disk, then random histories against real etcd (HISTORIES=40)
	@e2e/bench/on-disk.sh $(MBPS) '$(BENCH)' || [ $$? = 3 ] # 3: this machine cannot slow a disk down
	REQUORUM_HISTORIES=$(HISTORIES) $(GO) test $(TESTFLAGS) -run 'AgreeWithServer$$' -timeout 60m ./internal/dbfile

bench-fast: packages servers ## speed against etcd's own tools, and the cost of capture (BENCH=. measures more)
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchtime 1x -timeout 120m ./e2e/bench

bench-disk: packages servers ## the same with smaller databases on a disk that writes MBPS=125 MB/s (needs root)
	e2e/bench/on-disk.sh $(MBPS) '$(BENCH)'

lab: packages servers ## disasters with real Patroni and PostgreSQL, each row counted (root; PATRONI=3, 4 or a path; SEEDS=100-159 draws them; LABS=3 at once; WITH=COMMIT)
	REQUORUM_LAB=1 REQUORUM_LAB_PATRONI='$(PATRONI)' REQUORUM_LAB_SEEDS='$(SEEDS)' REQUORUM_LAB_WITH='$(WITH)' \
	  $(GO) test -v -count 1 -parallel $(LABS) -timeout 10h $(if $(SEEDS),-run '^TestSeeds$$') ./e2e/patroni

lab-danger: packages servers ## rows that Patroni loses if etcd is restored by hand or created anew, and with requorum
	REQUORUM_LAB=danger REQUORUM_LAB_PATRONI='$(PATRONI)' $(GO) test -v -count 1 -parallel 3 -timeout 30m \
	  -run '^Test(Danger)?(StaleLeaderLags|ColdStart|EmptyRunning|EmptyAfterPowerFailure)$$' ./e2e/patroni

lab-kubernetes: packages kubernetes ## disasters of real kubeadm control planes and StatefulSets (root, Debian, micromamba; RUN=regexp)
	REQUORUM_LAB=kubernetes REQUORUM_LAB_HELM=$(HELM) REQUORUM_LAB_KUBE=$(KUBE) REQUORUM_LAB_NODE=$(NODE) \
	  $(GO) test -v $(TESTFLAGS) -timeout 3h -run '$(value RUN)' ./e2e/kubernetes

.PHONY: kubernetes
kubernetes: # fails if this machine cannot run or install lab-kubernetes
	@e2e/kubernetes/lab.sh possible
	@$(MAKE) --no-print-directory -s -j 2 $(KUBE) $(NODE)
	@$(MAKE) --no-print-directory -s $(HELM)

.PHONY: manifests
manifests: $(HELM) ## write deploy/kubernetes from the Helm chart (needs micromamba)
	deploy/helm/manifests.sh $(HELM) deploy/kubernetes

$(HELM):
	@command -v micromamba >/dev/null || { echo "install micromamba: it brings Helm from conda-forge"; exit 1; }
	micromamba create -y -q -p $(CACHE)/helm-$(HELM_VERSION) --override-channels -c conda-forge kubernetes-helm=$(HELM_VERSION)

$(KUBE):
	@command -v micromamba >/dev/null || { echo "install micromamba: it brings Kubernetes from conda-forge"; exit 1; }
	rm -rf $@.part
	micromamba create -y -q -p $@.part --override-channels -c conda-forge \
	  $(foreach p,server node client,kubernetes-$(p)=$(KUBE_VERSION))
	mv $@.part $@

lab-stores: servers $(STORES)/bin/minio $(AZURITE) ## the store suite and the life of a cluster on MinIO, SeaweedFS, rclone and Azurite (needs micromamba and npm)
	REQUORUM_LAB_STORES=$(STORES)/bin REQUORUM_LAB_AZURITE=$(AZURITE) $(GO) test -v -count 1 -timeout 60m -run '^TestLabStores' ./e2e

$(AZURITE):
	npm install --silent --prefix $(CACHE)/azurite-$(AZURITE_VERSION) azurite@$(AZURITE_VERSION)

$(STORES)/bin/minio:
	@command -v micromamba >/dev/null || { echo "install micromamba: it brings the servers from conda-forge"; exit 1; }
	micromamba create -y -q -p $(STORES) --override-channels -c conda-forge $(STORE_PACKAGES)

fuzz: ## every fuzz target for a moment (FUZZTIME=10s)
	@grep -rlE --include='*_test.go' '^func Fuzz' . | while read -r file; do \
	  for target in $$(sed -nE 's/^func (Fuzz[A-Za-z0-9_]*)\(.*/\1/p' "$$file"); do \
	    echo "$$(dirname "$$file") $$target"; \
	    $(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) "$$(dirname "$$file")" </dev/null; \
	  done; \
	done

soak: servers ## serve under load while members, store and replicas fail at random (SOAK=4m)
	REQUORUM_SOAK=$(SOAK) $(GO) test ./e2e -run '^TestSoak$$' -v -timeout 60m

chaos: servers ## kill backups, capture, restores and rollbacks at random moments, and compare every row (ROUNDS=1000, SEED=n continues)
	REQUORUM_CHAOS=$(ROUNDS) REQUORUM_CHAOS_SEED=$(SEED) $(GO) test -count 1 ./e2e -run '^TestChaos$$' -v \
	  -parallel $$((2 * $(AT_ONCE))) -timeout 10h

stories: servers ## a confused operator in a changing world, and five invariants (SEEDS=1-300; WITH=COMMIT; SHRINK=no)
	REQUORUM_STORIES='$(or $(SEEDS),1-300)' REQUORUM_STORIES_WITH='$(WITH)' REQUORUM_STORIES_SHRINK='$(SHRINK)' \
	  $(GO) test -v -count 1 -parallel $(AT_ONCE) -timeout 10h ./e2e/stories

include deploy/release.mk

.PHONY: lab-release lint-workflow
lab-release: packages servers lint-workflow release $(RUNTIMES) ## install, run and rebuild a release (root, Debian)
	command -v rpm >/dev/null || { apt-get update -qq && apt-get install -y -qq --no-install-recommends rpm; }
	REQUORUM_LAB_RELEASE='$(VERSION)' REQUORUM_LAB_RUNTIMES=$(RUNTIMES) \
	  $(GO) test -v $(TESTFLAGS) -timeout 60m -run '^TestRelease' ./e2e/hosts

$(RUNTIMES): UNPACKED := $(RUNTIME_PACKAGES)
$(NODE): UNPACKED := $(NODE_PACKAGES)
$(RUNTIMES) $(NODE):
	rm -rf $@.part && mkdir -p $@.part
	apt-get update -qq
	cd $@.part && apt-get download $(UNPACKED) && for p in *.deb; do dpkg -x "$$p" .; done && rm *.deb
	find $@.part -name 'qemu-*-static' -type f ! -name qemu-aarch64-static ! -name qemu-x86_64-static -delete
	mv $@.part $@

lint-workflow: $(ACTIONLINT) ## check the workflow for GitHub with actionlint
	$(ACTIONLINT) .github/workflows/*.yml

clean: ## remove what was built; programs for tests stay in the cache directory
	rm -rf bin dist coverage.out

packages:
	@missing=; for p in $(PACKAGES); do command -v "$$p" >/dev/null || missing="$$missing $$p"; done; \
	optional=; for p in $(OPTIONAL); do command -v "$$p" >/dev/null || optional="$$optional $$p"; done; \
	if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
	  missing="$$missing$$optional"; \
	  if [ -n "$$missing" ] || { [ ! -e $(CACHE)/etcd-3.4.23/etcd ] && ! apt-cache show etcd-server >/dev/null 2>&1; }; then apt-get update -qq; fi; \
	  if [ -n "$$missing" ]; then DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $$missing </dev/null; fi; \
	else \
	  if [ -n "$$optional" ]; then echo "not installed:$$optional; what needs it is skipped: tests of the alert rules"; fi; \
	  if [ -n "$$missing" ]; then echo "tests need these programs:$$missing; install them, on Debian as root: apt-get install$$missing"; exit 1; fi; \
	fi
	@if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null && ! { command -v patroni && /usr/bin/python3 -c "import etcd, idna" && [ -x /usr/lib/postgresql/15/bin/postgres ]; } >/dev/null 2>&1; then \
	  apt-get update -qq; DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $(LAB_PACKAGES) </dev/null || \
	    echo "the Patroni lab is skipped: $(LAB_PACKAGES) cannot be installed here"; \
	fi
	@if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
	  missing=; for p in $(HOST_PROGRAMS); do command -v "$$p" >/dev/null || missing=yes; done; \
	  if [ -n "$$missing" ]; then \
	    apt-get update -qq; DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $(HOST_PACKAGES) </dev/null || \
	      echo "tests on several hosts are skipped: $(HOST_PACKAGES) cannot be installed here"; \
	  fi; \
	fi
	@if ! command -v chromium >/dev/null; then \
	  { [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null && apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $(PAGE_PACKAGES) </dev/null; } || \
	    echo "pages are not looked at in a browser: $(PAGE_PACKAGES) is not here"; \
	fi

servers:
	$(GO) run ./internal/etcdtest/prepare

$(GOTESTSUM):
	GOBIN=$(@D) $(GO) install gotest.tools/gotestsum@v$(GOTESTSUM_VERSION)

$(GOLANGCI):
	GOBIN=$(@D) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(GOLANGCI_VERSION)

$(APIDIFF):
	GOBIN=$(@D) $(GO) install golang.org/x/exp/cmd/apidiff@v$(APIDIFF_VERSION)

# These two run on this machine, also if GOARCH selects a package for another one.
$(NFPM):
	GOOS= GOARCH= GOBIN=$(@D) $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@v$(NFPM_VERSION)

$(REGCTL):
	GOOS= GOARCH= GOBIN=$(@D) $(GO) install github.com/regclient/regclient/cmd/regctl@v$(REGCTL_VERSION)

$(ACTIONLINT):
	GOBIN=$(@D) $(GO) install github.com/rhysd/actionlint/cmd/actionlint@v$(ACTIONLINT_VERSION)
