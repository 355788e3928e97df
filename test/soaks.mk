# Included from the top Makefile. These tests are in no tier: soaks, virtual machines and fuzzing.

##@ Soaks, virtual machines and comparisons

build/e2e.test build/sequences.test build/clustertest.test: build/%.test: FORCE
	@GOGC=400 $(GO) test -c -vet=off -o $@ ./test/$*

E2E = env -C test/e2e ../../build/e2e.test -test.timeout 60m

SEQUENCES = env -C test/sequences PATH="$$($(GO) env GOROOT)/bin:$$PATH" ../../build/sequences.test

# The test starts its own libvirtd where none runs, and ends it.
VAGRANT_TEST_PACKAGES := $(VAGRANT_PACKAGES) libvirt-daemon-system libvirt-clients qemu-system-x86 mmdebstrap dnsmasq-base \
  busybox-static curl e2fsprogs iproute2 iptables jq openssh-client

.PHONY: vagrant-test
vagrant-test: can-run build ## three virtual machines without KVM: install, upgrade, reboot and power cuts; BRAINS=3 for three brains
	@tool/apt-install $(VAGRANT_TEST_PACKAGES)
	BRAINS=$(BRAINS) vagrant/test/cluster.sh $(CURDIR)/build/vagrant

.PHONY: vagrant-build-test
vagrant-build-test: test-long-deps ## build from a fresh clone on a fresh Debian, with as much memory as Vagrant's first machine has
	ruby vagrant/test/build.rb $(MACHINE)/tree

.PHONY: host-test
host-test: build ## Debian 13 with its own kernel and 1 GB: memory, AppArmor, logout, shutdown, WireGuard; the last line is JSON
	@tool/apt-install qemu-system-x86 qemu-utils debootstrap e2fsprogs iproute2 openssh-client jq postgresql busybox-static
	@test/host/machine.sh $(CACHE)/machine-trixie-1
	@$(GO) run ./test/host/image >build/postgres.tar
	@test/host/test.sh bin/lattice build/postgres.tar $(CACHE)/machine-trixie-1

.PHONY: arm-test
arm-test: build build/dist/lattice-linux-arm64 ## an emulated arm64 cell joins a brain, passes ltc test, and builds and runs apps
	@tool/apt-install qemu-system-arm busybox-static cpio kmod e2fsprogs iproute2 curl jq
	test/arm/machine.sh $(CACHE)/machine-arm64-1
	test/arm/test.sh bin/lattice build/dist/lattice-linux-arm64/lattice $(CACHE)/machine-arm64-1

MINUTES ?= 10
QUIET ?= 10

.PHONY: chaos
chaos: test-integration-deps build ## random faults on BRAINS (default 3) brains and 3 cells for MINUTES (default 10), then alerts and QUIET minutes (10); SEED repeats a run
	@mkdir -p build; rm -f build/chaos.txt
	CHAOS_QUIET=$(QUIET) CHAOS_BRAINS=$(BRAINS) CHAOS_MINUTES=$(MINUTES) CHAOS_SEED=$(SEED) CHAOS_OUT=$(CURDIR)/build/chaos.txt \
	  $(GO) test -count=1 -timeout 0 -run '^TestChaos$$' -v ./test/e2e; code=$$?; cat build/chaos.txt; exit $$code

.PHONY: sequences
sequences: $(if $(LATTICE),,build) build/sequences.test ## random sequences of deploys and faults for MINUTES (default 10), with SEED, on the binary LATTICE
	@tool/apt-install btrfs-progs restic git openssh-client nftables iproute2 procps postgresql busybox-static
	@$(SEQUENCES) -test.run '^Test(Postgres)?Sequences$$' -minutes $(MINUTES) -lattice '$(abspath $(LATTICE))' -replay '$(REPLAY)' \
	  $(addprefix -seed ,$(SEED)) $(addprefix -workers ,$(WORKERS)) $(addprefix -shrink ,$(SHRINK)) $(if $(TRACE),-trace)

.PHONY: simulate
simulate: build/clustertest.test ## random faults and orders in virtual time for MINUTES (default 10), from SEED on; the last line is JSON
	@rm -f build/simulate.json
	@env -C test/clustertest ../../$< -test.run '^TestSimulationWithNewSeeds$$' -simulate.minutes $(MINUTES) \
	  $(addprefix -simulate.seed ,$(SEED)) -simulate.summary '$(CURDIR)/build/simulate.json'; \
	  status=$$?; cat build/simulate.json; exit $$status

FAULTS ?= 100

.PHONY: linearizability
linearizability: ## check what concurrent clients of three brains see during FAULTS (default 100) random faults
	HISTORY_FAULTS=$(FAULTS) $(GO) test -count=1 -timeout 0 -run '^TestHistoriesAreLinearizable$$' ./test/clustertest

CLUSTERS ?= 3

.PHONY: backup-soak
backup-soak: BACKUPS = 200
backup-soak: ## BACKUPS (default 200) backups of a volume whose files keep changing; each must restore to one moment
	@tool/apt-install restic e2fsprogs
	cd cells/backup && BACKUPS=$(BACKUPS) $(GO) test -exec 'unshare --mount' -count=1 -timeout 0 -v -run '^TestBackupsOfAChangingVolume$$'

.PHONY: fork-soak
fork-soak: FORKS = 20
fork-soak: build build/e2e.test ## FORKS (default 20) forks of four databases under writes; each must have all that was acknowledged
	@tool/apt-install $(INTEGRATION_PACKAGES) $(LONG_TEST_PACKAGES)
	LATTICE_TEST_FORKS=$(FORKS) $(E2E) -test.v -test.run '^TestForksOfDatabases$$'

.PHONY: volume-soak
volume-soak: FAULTS = 1000
volume-soak: ## FAULTS (default 1000) random cuts, kills and power losses under volumes that fail over, CLUSTERS at a time; SEED repeats the choices
	@tool/apt-install btrfs-progs e2fsprogs
	cd test/clustertest && VOLUME_FAULTS=$(FAULTS) VOLUME_SEED=$(SEED) \
	  $(GO) test -exec 'unshare --mount' -count=1 -timeout 0 -parallel $(CLUSTERS) \
	  -run '^Test(VolumeSoak|VolumesOutlastTheLeader|OneWayPartitions|FailoverWaitsForAFormerWitness)$$'

.PHONY: etcd-soak
etcd-soak: ## three members of etcd under random faults, with slow disks, and with busy cores, for MINUTES (default 10) each
	@tool/apt-install strace
	ETCD_SOAK=$(MINUTES)m $(GO) test -count=1 -timeout 0 -parallel 1 -run '^Test(Histories|NoElection)' -v ./store/etcd

.PHONY: three-machines-test
three-machines-test: test-long-deps build build/e2e.test ## three brains under load: power cuts, partitions, full disks, restarts, shrinking
	$(E2E) -test.parallel 2 -test.v -test.run '^TestThreeMachines'

.PHONY: release-data
release-data: test-long-deps build build/e2e.test ## write the missing archives of what releases store, in store/migrations/testdata
	unshare --uts sh -c 'hostname one && $(E2E) -test.v -test.run "^TestWriteDataOfReleases$$"'

CUTS ?= 200

.PHONY: power-test
power-test: test-integration-deps build ## cut the power CUTS times (default 200) during deploys, pushes, builds and restores; SEED chooses the moments
	POWER_CUTS=$(CUTS) POWER_SEED=$(SEED) $(GO) test -count=1 -timeout 0 -run '^TestPowerCuts$$' -v ./test/e2e

.PHONY: fuzz
fuzz: ## fuzz the planner and every parser of outside input for FUZZTIME (default 30s) each
	@for pkg in $$($(GO) list ./...); do \
	  for f in $$($(GO) test -list '^Fuzz' $$pkg 2>/dev/null | grep '^Fuzz'); do \
	    $(GO) test -run '^$$' -fuzz "^$$f\$$" -fuzztime $${FUZZTIME:-30s} $$pkg || exit 1; done; done
