# Benchmarks, labs and other long runs, included by the Makefile.

RCLONE_VERSION := 1.73.3
RCLONE         := $(CACHE)/rclone-$(RCLONE_VERSION)/bin/rclone

# The S3 servers of lab-stores. The directory gets a new number when the packages change.
STORE_PACKAGES := minio-server=2025.01.20.14.49.07 seaweedfs=4.18 rclone=$(RCLONE_VERSION)
STORES         := $(CACHE)/stores-1
CEPH_PACKAGES  := ceph-mon ceph-osd ceph-base ceph-common radosgw
CEPH           := $(CACHE)/ceph-1
AZURITE_VERSION := 3.38.0
AZURITE         := $(CACHE)/azurite-$(AZURITE_VERSION)/node_modules/.bin/azurite-blob
VAULT_VERSION   := 2.0.1
VAULT           := $(CACHE)/vault-$(VAULT_VERSION)/bin/vault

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
IN_KUBERNETES := REQUORUM_LAB_HELM=$(HELM) REQUORUM_LAB_KUBE=$(KUBE) REQUORUM_LAB_NODE=$(NODE)
RUN           := .

# What lab-docker runs: Debian's engine, which is only unpacked, and Compose from conda-forge.
ENGINE_PACKAGES := docker.io containerd runc tini busybox-static iptables libxtables12 libnftnl11 libmnl0
ENGINE          := $(CACHE)/docker-1
COMPOSE_VERSION := 5.5.1
COMPOSE         := $(CACHE)/compose-$(COMPOSE_VERSION)/bin/docker-compose
IN_DOCKER       := REQUORUM_LAB_ENGINE=$(ENGINE) REQUORUM_LAB_COMPOSE=$(COMPOSE)

# A number of inputs. With a duration, Go can report its own deadline as a failure of the target.
FUZZTIME  := 50000x
SOAK      := 4m
ROUNDS    := 1000
SEED      := $(shell date +%s)
MBPS      := 125
HISTORIES := 40
BENCH     := Tools|SlowLink|Capture
# For lab and stories: the seeds to play instead of the scenarios (7,100-159), how many labs run at once, the commit
# whose program runs instead of this tree's, and whether a failing story is shrunk.
SEEDS     :=
LABS      := $(if $(SEEDS),6,3)
WITH      :=
SHRINK    := yes
# The default seeds of stories: 300 random ones, and the fixed ones.
STORIES   := 1-260,20000-20039,30000-30019

# The tier of a lab. `.ci/run` plays the labs of Docker and Kubernetes, and two installations, with TIER=ci.
TIER      := nightly
# For nightly: the names of the labs in e2e/nightly.txt that run. The default is all.
ONLY      :=

LAB_TARGETS := test-thorough bench-requests soak chaos incidents lab lab-danger lab-docker lab-hosts lab-live-drills \
               lab-kubernetes lab-stores lab-release states installations lab-ansible
$(LAB_TARGETS): export REQUORUM_TIER := $(TIER)

.PHONY: $(LAB_TARGETS) nightly bench bench-aged bench-fast bench-disk fuzz stories docker kubernetes manifests

nightly: ## every lab, one after the other, and a table of the results (root, Debian, micromamba; ONLY='chaos soak')
	@e2e/nightly.sh $(ONLY)

# What the other labs run is left out here.
test-thorough: packages servers $(GOTESTSUM) ## the tests outside of the labs, with the longest cases and kills at every step
	@$(RUNTESTS) --packages "$$($(GO) list ./... | grep -v '/e2e/' | tr '\n' ' ')" \
	  -- $(TESTFLAGS) -timeout 55m -skip '^Test(Soak|LabStores.*|LabVault.*|RequestsOfADay)$$'

lab-hosts: packages servers ## restores over SSH and under systemd, with the longest cases (root, Debian; RUN=regexp)
	$(GO) test -v $(TESTFLAGS) -timeout 55m -run '$(value RUN)' -skip '^Test(Ansible|Incidents|Installations|Pairs|Year|LiveDrills|States|Release.*)$$' ./e2e/hosts

bench: bench-fast ## bench-fast and bench-disk, then random histories against real etcd (HISTORIES=40)
	@e2e/bench/on-disk.sh $(MBPS) '$(BENCH)' || [ $$? = 3 ] # 3: this machine cannot slow a disk down
	REQUORUM_HISTORIES=$(HISTORIES) $(GO) test $(TESTFLAGS) -run 'AgreeWithServer$$' -timeout 60m ./internal/dbfile

bench-fast: packages servers ## speed against etcd's own tools, and the cost of capture (BENCH=. measures more)
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchtime 1x -timeout 120m -p 1 ./e2e/bench ./e2e/hosts

bench-aged: export REQUORUM_TIER := nightly
bench-aged: servers $(RCLONE) ## commands on a store of a week and of a year, on S3 with 30 ms for each request (needs micromamba)
	REQUORUM_LAB_RCLONE=$(RCLONE) $(GO) test -run '^$$' -bench 'AgedStore/$(value RUN)' -benchtime 1x -timeout 60m ./e2e/bench

$(RCLONE):
	@command -v micromamba >/dev/null || { echo "install micromamba: it brings rclone from conda-forge"; exit 1; }
	micromamba create -y -q -p $(CACHE)/rclone-$(RCLONE_VERSION) --override-channels -c conda-forge rclone=$(RCLONE_VERSION)

bench-requests: servers ## the requests and round trips of commands on old stores; those of serve in a simulated day, on mocks of S3 and Azure
	$(GO) test -count 1 -v -run '^TestRequests$$' -timeout 20m ./e2e/bench
	$(GO) test -count 1 -v -run TestRequestsOfADay -timeout 60m ./service

bench-disk: packages servers ## the same with smaller databases on a disk that writes MBPS=125 MB/s (needs root)
	e2e/bench/on-disk.sh $(MBPS) '$(BENCH)'

lab: packages servers ## disasters with real Patroni and PostgreSQL, each row counted (root; PATRONI=3, 4 or a path; POSTGRES=BINDIR; SEEDS=100-159 draws them; LABS=3 at once; WITH=COMMIT)
	REQUORUM_LAB_PATRONI='$(PATRONI)' REQUORUM_LAB_SEEDS='$(SEEDS)' REQUORUM_LAB_WITH='$(WITH)' \
	  REQUORUM_LAB_POSTGRES='$(POSTGRES)' \
	  $(GO) test -v -count 1 -parallel $(LABS) -timeout 10h $(if $(SEEDS),-run '^TestSeeds$$',-skip '^TestDanger') ./e2e/patroni

lab-danger: packages servers ## rows that Patroni loses if etcd is restored by hand or created anew, and with requorum
	REQUORUM_LAB_PATRONI='$(PATRONI)' $(GO) test -v -count 1 -parallel 3 -timeout 30m \
	  -run '^Test(Danger)?(StaleLeaderLags|ColdStart|EmptyRunning|EmptyAfterPowerFailure)$$' ./e2e/patroni

# A control plane keeps a processor busy while it starts, so only two tests run at once.
lab-kubernetes: packages kubernetes ## disasters of real kubeadm control planes and StatefulSets (root, Debian, micromamba; RUN=regexp)
	$(IN_KUBERNETES) $(GO) test -v $(TESTFLAGS) -parallel 2 -timeout 3h -run '$(value RUN)' ./e2e/kubernetes

lab-docker: packages docker ## etcd in a real Docker engine with Compose (root, Debian, micromamba; RUN=regexp)
	$(IN_DOCKER) $(GO) test -v $(TESTFLAGS) -timeout 60m -run '$(value RUN)' ./e2e/docker

docker: $(ENGINE) $(COMPOSE) # fails if this machine cannot install lab-docker

$(COMPOSE):
	@command -v micromamba >/dev/null || { echo "install micromamba: it brings Compose from conda-forge"; exit 1; }
	micromamba create -y -q -p $(CACHE)/compose-$(COMPOSE_VERSION) --override-channels -c conda-forge docker-compose=$(COMPOSE_VERSION)

kubernetes: # fails if this machine cannot run or install lab-kubernetes
	@e2e/kubernetes/lab.sh possible
	@$(MAKE) --no-print-directory -s -j 2 $(KUBE) $(NODE)
	@$(MAKE) --no-print-directory -s $(HELM)

manifests: $(HELM) ## copy the dashboard and the rules into the Helm chart, and write deploy/kubernetes from it (needs micromamba)
	cp deploy/grafana/requorum.json deploy/helm/requorum/files/dashboard.json
	cp deploy/prometheus/rules.yml deploy/helm/requorum/files/rules.yml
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

lab-stores: servers $(STORES)/bin/minio $(CEPH) $(AZURITE) $(VAULT) ## the store suite and the life of a cluster on MinIO, Ceph, SeaweedFS, rclone and Azurite; Vault through a restore (root, Debian, micromamba, npm)
	$(GO) build -o /dev/null ./cmd/requorum # downloads its modules, because the tests have no DNS
	REQUORUM_LAB_STORES=$(STORES)/bin REQUORUM_LAB_CEPH=$(CEPH) REQUORUM_LAB_AZURITE=$(AZURITE) REQUORUM_LAB_VAULT=$(VAULT) \
	  $(GO) test -v -count 1 -timeout 60m -exec $(CURDIR)/e2e/lab_names.sh -run '^TestLab(Stores|Vault)' ./e2e

# Ceph and the libraries that this machine lacks are only unpacked, so that no daemon starts.
$(CEPH):
	rm -rf $@.part && mkdir -p $@.part/debs/partial
	apt-get update -qq
	apt-get install -qq --download-only --reinstall --no-install-recommends -o Dir::Cache::archives=$@.part/debs \
	  $(CEPH_PACKAGES)
	cd $@.part && for p in debs/*.deb; do dpkg -x "$$p" .; done && rm -r debs
	mv $@.part $@

$(VAULT):
	@command -v micromamba >/dev/null || { echo "install micromamba: it brings Vault from conda-forge"; exit 1; }
	micromamba create -y -q -p $(CACHE)/vault-$(VAULT_VERSION) --override-channels -c conda-forge vault=$(VAULT_VERSION)

$(AZURITE):
	npm install --silent --prefix $(CACHE)/azurite-$(AZURITE_VERSION) azurite@$(AZURITE_VERSION)

$(STORES)/bin/minio:
	@command -v micromamba >/dev/null || { echo "install micromamba: it brings the servers from conda-forge"; exit 1; }
	micromamba create -y -q -p $(STORES) --override-channels -c conda-forge $(STORE_PACKAGES)

# Without a limit, Go spends most inputs of a run on minimizing the first ones that reach new code.
fuzz: ## every fuzz target for a moment (FUZZTIME=50000x, or a duration)
	@grep -rlE --include='*_test.go' '^func Fuzz' . | while read -r file; do \
	  for target in $$(sed -nE 's/^func (Fuzz[A-Za-z0-9_]*)\(.*/\1/p' "$$file"); do \
	    echo "$$(dirname "$$file") $$target"; \
	    $(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 100x \
	      "$$(dirname "$$file")" </dev/null; \
	  done; \
	done

soak: servers ## serve under load while members, store and replicas fail at random (SOAK=4m)
	REQUORUM_SOAK=$(SOAK) $(GO) test -count 1 ./e2e -run '^TestSoak$$' -v -timeout 60m

chaos: servers ## kill backups, capture, restores and rollbacks at random moments, and compare every row (ROUNDS=1000, SEED=n continues)
	REQUORUM_CHAOS=$(ROUNDS) REQUORUM_CHAOS_SEED=$(SEED) $(GO) test -count 1 ./e2e -run '^TestChaos$$' -v \
	  -parallel $$((2 * $(AT_ONCE))) -timeout 10h

stories: servers ## a confused operator in a changing world, and eight invariants (SEEDS=1-300; WITH=COMMIT; SHRINK=no)
	REQUORUM_STORIES='$(or $(SEEDS),$(STORIES))' REQUORUM_STORIES_WITH='$(WITH)' REQUORUM_STORIES_SHRINK='$(SHRINK)' \
	  $(GO) test -v -count 1 -parallel $(AT_ONCE) -timeout 10h ./e2e/stories

incidents: packages servers deb docker ## the 16 ordinary outages on systemd hosts, four also with Patroni, each with `requorum repair`; a year under serve; outages in Docker (root, micromamba; RUN=regexp)
	REQUORUM_LAB_RELEASE='$(VERSION)' \
	  $(GO) test -v $(TESTFLAGS) -timeout 90m -run '^Test(Incidents|Year)$$/($(value RUN))' ./e2e/hosts
	$(IN_DOCKER) $(GO) test -v $(TESTFLAGS) -timeout 30m -run '^TestIncidents$$/($(value RUN))' ./e2e/docker

installations: packages servers docker kubernetes ## set-up, lost data dirs and lost machines on the layouts of installers (root, Debian, micromamba; RUN=regexp; PAIRS=5 times repairs beside the last release and by hand instead; BESIDE=hand omits the release)
	$(MAKE) --no-print-directory -s deb ARCHS=$(ARCH)
	REQUORUM_LAB_RELEASE='$(VERSION)' REQUORUM_LAB_PAIRS='$(PAIRS)' REQUORUM_LAB_BESIDE='$(BESIDE)' \
	  $(IN_DOCKER) $(IN_KUBERNETES) \
	  $(GO) test -v $(TESTFLAGS) -timeout $(if $(PAIRS),8h,55m) \
	  -run '^Test$(if $(PAIRS),Pairs,Installations)$$/($(value RUN))' ./e2e/hosts

lab-ansible: packages servers ## the manual's play for Ansible, repeated on a systemd host (root, Debian)
	$(MAKE) --no-print-directory -s deb ARCHS=$(ARCH)
	REQUORUM_LAB_RELEASE='$(VERSION)' $(GO) test -v $(TESTFLAGS) -timeout 30m -run '^TestAnsible$$' ./e2e/hosts

states: SEED := 1
states: packages servers ## `requorum repair` in 110 states of the model, built on systemd hosts (root; SEED=1; RUN=regexp)
	REQUORUM_STATES_SEED=$(SEED) $(GO) test -v $(TESTFLAGS) -timeout 3h -run '^TestStates$$/($(value RUN))' ./e2e/hosts

lab-live-drills: packages servers ## live drills under load, with Patroni 4 behind HAProxy (root; DRILLS=10)
	REQUORUM_LIVE_DRILLS='$(or $(DRILLS),10)' $(GO) test -v $(TESTFLAGS) -timeout 90m -run '^TestLiveDrills$$' ./e2e/hosts

lab-release: packages servers lint-workflow release $(RUNTIMES) ## install, run and rebuild a release (root, Debian)
	command -v rpm >/dev/null || { apt-get update -qq && apt-get install -y -qq --no-install-recommends rpm; }
	REQUORUM_LAB_RELEASE='$(VERSION)' REQUORUM_LAB_RUNTIMES=$(RUNTIMES) \
	  $(GO) test -v $(TESTFLAGS) -timeout 60m -run '^TestRelease' ./e2e/hosts

$(RUNTIMES): UNPACKED := $(RUNTIME_PACKAGES)
$(NODE): UNPACKED := $(NODE_PACKAGES)
$(ENGINE): UNPACKED := $(ENGINE_PACKAGES)
$(RUNTIMES) $(NODE) $(ENGINE):
	rm -rf $@.part && mkdir -p $@.part
	apt-get update -qq
	cd $@.part && apt-get download $(UNPACKED) && for p in *.deb; do dpkg -x "$$p" .; done && rm *.deb
	find $@.part -name 'qemu-*-static' -type f ! -name qemu-aarch64-static ! -name qemu-x86_64-static -delete
	mv $@.part $@
