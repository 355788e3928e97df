# Lattice. `make up` and `make test` are all a newcomer needs. On Debian and Ubuntu
# they install what is missing; git, make and root are enough.

GO      ?= $(CURDIR)/tool/go
BUILD    = tool/build $(GO)
VERSION ?= 0.3.0$(addprefix +,$(shell test -e .git && git describe --exclude '*' --always --dirty 2>/dev/null))
PREFIX  ?= /usr/local
LDFLAGS := -s -w -X lattice/cli/cmdutil.version=$(VERSION)

# Builds, lint and tests share these flags, because every other set of flags compiles all libraries again.
# Without a Git stamp, a commit doesn't change the bundled programs. We don't use gin's MessagePack, which takes 30 s to compile.
export CGO_ENABLED = 0
COMMON_FLAGS := -trimpath -buildvcs=false -tags=nomsgpack

# Compiling is faster without debug information, which the linker would strip anyway, and without
# inlining in large libraries that rarely or never run.
COLD_LIBRARIES := github.com/moby/buildkit github.com/containerd/containerd/api github.com/containerd/stargz-snapshotter \
  go.opentelemetry.io/otel go.opentelemetry.io/contrib google.golang.org/grpc go.mongodb.org go.uber.org \
  github.com/redis github.com/quic-go github.com/prometheus github.com/!proton!mail github.com/cloudflare github.com/felixge \
  github.com/minio/minio-go github.com/tinylib github.com/goccy github.com/fxamacker github.com/pelletier github.com/caddyserver

# The libraries are matched by their directories in the module cache. Go 1.26 compiles a pattern of import paths again for each
# package, which adds 20 seconds of CPU time to `go test ./...`. Patterns of directories must be relative, so these climb to the root.
ANY_DIRECTORY := ../../../../../../../../../../../../../../../../...
COMMON_FLAGS += -gcflags=all=-dwarf=false $(foreach l,$(COLD_LIBRARIES),'-gcflags=$(ANY_DIRECTORY)/$(l)...=-dwarf=false -l')

# A nested make must not repeat the flags.
export GOFLAGS := $(strip $(subst $(COMMON_FLAGS),,$(GOFLAGS)) $(COMMON_FLAGS))

.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# $(call missing,PACKAGES) expands, in the shell, to the Debian packages that aren't installed.
missing = $$(for p in $(1); do dpkg -s $$p >/dev/null 2>&1 || printf ' %s' $$p; done)

# $(call apt,PACKAGES) installs the Debian packages that are missing.
apt = missing=$(call missing,$(1)); \
	[ -z "$$missing" ] || { echo "installing$$missing"; apt-get update -qq && \
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $$missing >/dev/null; }

# $(call timed,NAME,COMMAND) runs a command and prints how long it took.
timed = echo "=== $(1)"; began=$$(date +%s); { $(2); } && echo "=== $(1): $$(($$(date +%s) - began)) s"

include cells/containerd/bundle/bundle.mk

# The image of the sample app, which is in the binary.
HELLO := node/cell/bundle/hello.tar

# The app has no build ID, which go build needs to leave it alone, so the IDs of its packages are compared instead.
$(HELLO): FORCE | build/libraries
	@mkdir -p $(@D) $(BUNDLE_BIN)
	@ids=$$(GOARCH= $(GO) list -deps -export -f '{{.BuildID}}' ./examples/hello/...) || exit 1; \
	  [ -e $@ ] && [ "$$ids" = "$$(cat $(BUNDLE_BIN)/hello.ids 2>/dev/null)" ] || { echo "building the sample app" && \
	  GOARCH= $(GO) run ./examples/hello/image -o $@ $(addprefix -arch ,$(GOARCH)) && echo "$$ids" >$(BUNDLE_BIN)/hello.ids; }

.PHONY: build
build: bundle $(HELLO) ## build bin/lattice and the symlink bin/ltc
	@echo "building bin/lattice"
	@$(BUILD) -tags bundle,nomsgpack -ldflags '$(LDFLAGS)' -o bin/lattice .
	@ln -sf lattice bin/ltc

.PHONY: up
up: can-run build ## start brain and cell on this machine, with a sample app; installs btrfs-progs, restic and git
	@$(call apt,btrfs-progs restic git) || echo "Going on without them: only snapshots, copies and backups of volumes need btrfs-progs and restic, and only deploys from Git need git."
	bin/lattice up --detach --sample

.PHONY: can-run
can-run:
	@tool/can-run

.PHONY: down
down: ## stop everything that `make up` made; apps' data stay
	bin/lattice down

.PHONY: clean-data
clean-data: ## like down, and delete all data
	bin/lattice down --delete-data

# $(call install-manuals,PREFIX) writes the man pages and the shells' completions.
install-manuals = bin/ltc docs --man $(1)/share/man/man1 && for name in ltc lattice; do \
	mkdir -p $(1)/share/bash-completion/completions $(1)/share/zsh/site-functions $(1)/share/fish/vendor_completions.d && \
	bin/$$name completion bash >$(1)/share/bash-completion/completions/$$name && \
	bin/$$name completion zsh >$(1)/share/zsh/site-functions/_$$name && \
	bin/$$name completion fish >$(1)/share/fish/vendor_completions.d/$$name.fish || exit 1; done

.PHONY: install
install: build ## copy the binary, man pages and completions to $(PREFIX)
	install -D -m 0755 bin/lattice $(DESTDIR)$(PREFIX)/bin/lattice
	ln -sf lattice $(DESTDIR)$(PREFIX)/bin/ltc
	@$(call install-manuals,$(DESTDIR)$(PREFIX))

.PHONY: FORCE
FORCE:

.PHONY: docs
docs: ## write the reference of the commands to docs/reference/commands, and api/openapi.yaml
	$(GO) test ./api/server -run '^TestOpenAPIIsUpToDate$$' -update
	@rm -rf build/reference
	$(GO) run . docs --markdown build/reference
	@rm -rf docs/reference/commands && mv build/reference docs/reference/commands

# What the tests need from Debian: musl to look up names, a registry, nft to look at rules, a browser,
# OpenSSH, an image with a shell, and real clients and servers to talk to.
TEST_PACKAGES := apparmor musl-tools docker-registry nftables iptables iproute2 curl openssl chromium nghttp2-client openssh-client \
  btrfs-progs restic openssh-sftp-server python3-aiosmtpd knot procps \
  busybox-static jq redis-server redis-tools skopeo rsyslog rsyslog-openssl shellcheck $(if $(shell command -v npm),,npm)

# The long tests also need Vagrant, machines with systemd as init, and real programs for Compose services.
LONG_TEST_PACKAGES := debootstrap systemd-container vagrant vagrant-libvirt nginx-light iputils-ping libcap2-bin postgresql \
  python3-flask python3-gunicorn python3-psycopg2 python3-pkg-resources mariadb-server-core mariadb-client

# Built once for all checkouts, and linked to build/: the buildpacks lifecycle, an
# accessibility checker and Prettier from npm, a Debian with systemd, receivers for logs, an S3 server, and an
# older lattice to upgrade from. None of them is distributed with lattice.
CACHE     := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/lattice-test
LIFECYCLE := $(CACHE)/lifecycle-0.20.3
AXE       := $(CACHE)/axe-4.14.1
PRETTIER  := $(CACHE)/prettier-3.10.3
MACHINE   := $(CACHE)/machine-bookworm-3
FIREWALLS := $(CACHE)/firewalls-bookworm-2
COLLECTOR := $(CACHE)/collector-0.146.0
MINIO     := $(CACHE)/minio-2025.01.20.14.49.07
GITEA     := $(CACHE)/gitea-1.25.5
DATABASES := $(CACHE)/postgresql-18-valkey-9
PROMTOOL  := $(CACHE)/promtool
NFPM      := $(CACHE)/nfpm-2.45.2
OLDER     := $(CACHE)/base/8863a4f7/bin/lattice

$(LIFECYCLE):
	@echo "building the buildpacks lifecycle"
	@rm -rf $@.new && mkdir -p $@.new
	@$(GO) build -C $$(GOFLAGS=-mod=mod $(GO) mod download -json github.com/buildpacks/lifecycle@v0.20.3 | sed -n 's/.*"Dir": "\(.*\)".*/\1/p') \
	  -ldflags "-s -w -X github.com/buildpacks/lifecycle/cmd.Version=0.20.3" -o $@.new/ ./cmd/lifecycle ./cmd/launcher
	@mv $@.new $@

$(AXE): PACKAGE = axe-core@4.14.1
$(PRETTIER): PACKAGE = prettier@3.10.3
$(AXE) $(PRETTIER):
	@command -v npm >/dev/null || { $(call apt,npm); }
	@rm -rf $@.new && mkdir -p $@.new
	@cd $@.new && tar xzf "$$(npm pack --silent $(PACKAGE))"
	@mv $@.new $@

$(COLLECTOR):
	@echo "building the OpenTelemetry collector's receivers"
	@mkdir -p $(CACHE)
	@$(GO) build -C logs/drain/testdata/collector -mod=readonly -o $@.new . && mv $@.new $@

# Installing Debian's package would start a Prometheus server.
$(PROMTOOL):
	@echo "unpacking promtool from Debian's package prometheus"
	@rm -rf $@.new && mkdir -p $@.new && apt-get update -qq && cd $@.new && apt-get download -qq -o APT::Sandbox::User=root prometheus
	@dpkg-deb --extract $@.new/*.deb $@.new && mv $@.new/usr/bin/promtool $@ && rm -rf $@.new

$(MINIO):
	@echo "installing MinIO from conda-forge"
	@rm -rf $@.new && mkdir -p $@.new
	@micromamba create --yes --quiet --root-prefix $@.new/root --prefix $@.new/env --override-channels --channel conda-forge \
	  minio-server=$(@:$(CACHE)/minio-%=%)
	@mv $@.new/env/bin/minio $@ && rm -rf $@.new

$(GITEA):
	@echo "installing Gitea from conda-forge"
	@rm -rf $@.new && mkdir -p $@.new
	@micromamba create --yes --quiet --root-prefix $@.new/root --prefix $@.new/env --override-channels --channel conda-forge \
	  --no-deps gitea=$(@:$(CACHE)/gitea-%=%)
	@mv $@.new/env/bin/gitea $@ && rm -rf $@.new

# These programs have their own path built in, so they can't be installed under another name first.
$(DATABASES)/complete:
	@echo "installing PostgreSQL 18 and Valkey from conda-forge"
	@rm -rf $(@D) $(@D).root
	@micromamba create --yes --quiet --root-prefix $(@D).root --prefix $(@D) --override-channels --channel conda-forge \
	  postgresql=18 valkey-server=9
	@rm -rf $(@D).root && touch $@

$(MACHINE):
	@echo "installing a Debian for machines with systemd"
	@rm -rf $@.new && mkdir -p $@.new
	@debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,nftables,iproute2,procps,openssh-server,openssh-client,curl,ca-certificates,btrfs-progs,restic,git \
	  bookworm $@.new/tree >$@.new/log || { tail $@.new/log; exit 1; }
	@mv $@.new $@

# The same Debian with other firewalls, which only the tests turn on.
$(FIREWALLS): | $(MACHINE)
	@echo "installing Docker, ufw and firewalld in a copy of that Debian"
	@rm -rf $@.new && cp -a $(MACHINE) $@.new
	@unshare --mount --pid --fork chroot $@.new/tree sh -ec 'mount -t proc proc /proc; export DEBIAN_FRONTEND=noninteractive; \
	  printf "#!/bin/sh\nexit 101\n" >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d; apt-get update; \
	  apt-get install -y --no-install-recommends docker.io ufw firewalld; apt-get clean; \
	  systemctl disable docker.service docker.socket containerd firewalld' >$@.new/log 2>&1 || { tail $@.new/log; exit 1; }
	@mv $@.new $@

need-revision = git cat-file -e '$(1)^{commit}' 2>/dev/null || { \
	echo "This needs commit $(1) from Git's history, to build an older lattice, and the history isn't here."; \
	echo "In a shallow clone, run: git fetch --unshallow. In place of an archive, use a clone."; exit 1; }

$(CACHE)/base/%/bin/lattice:
	@echo "building lattice as it was in revision $*"
	@rm -rf $(CACHE)/base/$* && mkdir -p $(CACHE)/base/$*
	@$(call need-revision,$*)
	@git archive $* | tar -x -C $(CACHE)/base/$*
	@PATH="$$($(GO) env GOROOT)/bin:$$PATH" $(MAKE) -C $(CACHE)/base/$* build GO=go VERSION=$*

# Debian has no S3 server, Gitea, Valkey or second PostgreSQL. These are empty if there's no micromamba to get them with.
GIT_SERVER := $(if $(wildcard $(GITEA))$(shell command -v micromamba),$(GITEA))
MORE_DATABASES := $(if $(wildcard $(DATABASES)/complete)$(shell command -v micromamba),$(DATABASES)/complete)
S3_SERVER := $(if $(wildcard $(MINIO))$(shell command -v micromamba),$(MINIO))

TEST_TOOLS      := $(PRETTIER) $(LIFECYCLE) $(COLLECTOR) $(PROMTOOL)
LONG_TEST_TOOLS := $(AXE) $(MACHINE) $(FIREWALLS) $(OLDER) $(NFPM) $(S3_SERVER) $(GIT_SERVER) $(MORE_DATABASES)

# $(call announce,PACKAGES,TOOLS) says what is about to be installed, and checks that we may.
announce = packages=$(call missing,$(BUILD_PACKAGES) $(if $(shell command -v go),,golang-go ca-certificates) $(1)); \
	tools='$(patsubst $(CACHE)/%,%,$(filter-out $(wildcard $(2)),$(2)))'; \
	echo "make $@ will install what is missing:"; \
	echo "  Debian packages:$${packages:- none}"; \
	echo "  tools, in $(CACHE): $${tools:-none}"; \
	echo "  Go modules, and Go itself if yours is too old, in Go's module cache"; \
	[ "$$(id -u)" = 0 ] || { echo "It runs real containers, so it needs root. make test-fast doesn't."; exit 1; }

.PHONY: test-deps
test-deps: build-deps
	@$(call apt,$(TEST_PACKAGES))
	@$(MAKE) --silent $(TEST_TOOLS)
	@mkdir -p build && ln -sfn $(LIFECYCLE) build/lifecycle && ln -sfn $(COLLECTOR) build/collector && ln -sfn $(PROMTOOL) build/promtool

.PHONY: test-long-deps
test-long-deps: test-deps
	@$(call apt,$(LONG_TEST_PACKAGES))
	@$(MAKE) --silent $(LONG_TEST_TOOLS)
	@ln -sfn $(AXE) build/axe && ln -sfn $(MACHINE) build/machine && ln -sfn $(FIREWALLS) build/firewalls && ln -sfn $(CACHE)/base build/base

# $(call long,DIRECTORY) matches the tests in DIRECTORY/long.txt, which only test-long runs.
long = ^($(shell sed 's/\#.*//' $(1)/long.txt | xargs | tr ' ' '|'))$$

# Go's tools are faster if they collect garbage less often. The tests themselves keep the default.
GO_TEST = GOGC=400 $(GO) test -exec 'env -u GOGC' -count=1 -vet=off

# All packages that have no target of their own. The slowest start first.
SLOWEST    = ./cells/containerd ./cli ./router ./registry ./cloudfoundry ./logs/drain ./store/volumebackup ./store/etcd ./router/certs
UNIT_TESTS = $$($(GO) list $(SLOWEST) ./... | grep -v -e /test/clustertest -e /test/e2e -e /test/sequences)

.PHONY: test
test: ## lint, unit tests, and end-to-end tests of the main features with real containers
	@$(call announce,$(TEST_PACKAGES),$(TEST_TOOLS))
	@$(call timed,dependencies and build,$(MAKE) --jobs=2 test-deps build)
	@tool/meanwhile '$(MAKE) lint' $(MAKE) test-main

.PHONY: test-main
test-main:
	@$(MAKE) --jobs=2 test-unit test-clusters
	@$(MAKE) --jobs=2 test-e2e test-sequences

.PHONY: test-long
test-long: ## the other tests: race detector, upgrades, machines with systemd, long faults, other systems
	@$(call announce,$(TEST_PACKAGES) $(LONG_TEST_PACKAGES),$(TEST_TOOLS) $(LONG_TEST_TOOLS))
	@[ -e $(OLDER) ] || $(call need-revision,$(OLDER:$(CACHE)/base/%/bin/lattice=%))
	@$(call timed,dependencies and build,$(MAKE) --jobs=2 test-long-deps build)
	@tool/meanwhile '$(MAKE) compile-race test-clients' $(MAKE) test-e2e-long
	@$(MAKE) --jobs=3 test-s3 test-scripts test-gitea test-bundle
	@$(MAKE) test-race

.PHONY: test-fast
test-fast: ## vet and the tests that need neither root nor containers
	@$(call timed,unit tests,$(GO) test -short ./...)

# Many tests mostly wait, so more run at once than there may be cores. Some need root and real containers.
.PHONY: test-unit
test-unit:
	@$(call timed,unit tests,$(GO_TEST) -p 6 -parallel 4 -timeout 20m -skip '$(call long,test)' $(UNIT_TESTS))

.PHONY: test-clusters
test-clusters:
	@$(call timed,cluster tests,$(GO_TEST) -parallel 4 -timeout 30m -skip '$(call long,test)' ./test/clustertest)

# By default, the race detector makes every process sleep for a second before it exits.
RACE_TEST = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(GO_TEST) -race -timeout 30m

# Neither these packages nor their tests start goroutines, so the race detector would only slow them down.
SEQUENTIAL = lattice $(addprefix lattice/,app app/appdiff app/buildpacks app/merge app/ownership app/vcap app/wire \
  apply/manifest apply/yaml cells/agent/lifecycle diagnose/alertrules diagnose/explain \
  examples/hello/image router/http1/message scheduler/cron scheduler/placement scheduler/simulate)
RACE_TESTS = $$(printf '%s\n' $(UNIT_TESTS) | grep -vx $(addprefix -e ,$(SEQUENTIAL)))

# This fills Go's build cache for test-race.
.PHONY: compile-race
compile-race:
	@$(call timed,compiling for the race detector,CGO_ENABLED=1 GOGC=400 $(GO) list -race -test -export $(RACE_TESTS) ./test/clustertest >/dev/null)

# The cluster tests that get the race detector: the long ones, and a cross-section of what `make test` has run without it.
# `make test-race RACE_CLUSTERS=.` runs them all.
RACE_CLUSTERS ?= $(call long,test)|^Test(Simulation|VolumeSoak|VolumeTransfers|Releases|DeploysOnTheBrain|Sessions|Alerts|LogsAndEvents)$$

# The clusters in real time need their share of the CPUs, so they run last. Their etcd runs without the race detector, which checks it in
# store/etcd. TestProjectsAreIsolated makes one request after another, which would take it over ten minutes.
# TestBackends runs alone: with the race detector, three members of etcd need both cores to commit the largest batch within a term.
.PHONY: test-race test-race-clusters
test-race:
	@$(call timed,unit tests with the race detector,$(RACE_TEST) -p 4 -skip '^Test(Scripts|Backends)$$' $(RACE_TESTS))
	@$(call timed,the backends of the store with the race detector,$(RACE_TEST) -run '^TestBackends$$' ./store/etcd)
	@$(MAKE) test-race-clusters

test-race-clusters: export LATTICE_TEST_ETCD = $(abspath $(BUNDLE_BIN)/lattice-etcd)
test-race-clusters: $(BUNDLE_BIN)/lattice-etcd
	@$(call timed,clusters with the race detector,$(RACE_TEST) -parallel 3 -run '$(RACE_CLUSTERS)' -skip '^TestProjectsAreIsolated$$' ./test/clustertest)

# The scripts start ltc over a thousand times, which is slow with the race detector.
.PHONY: test-scripts
test-scripts:
	@$(call timed,the CLI scripts,$(GO_TEST) -parallel 4 -timeout 20m -run '^TestScripts$$' ./cli)

.PHONY: test-s3
test-s3: $(S3_SERVER)
ifeq ($(S3_SERVER),)
	@echo "=== SKIPPED: the tests of backups in a real S3 server. They need micromamba, which installs MinIO from conda-forge."
else
	@$(call timed,backups in a real S3 server,LATTICE_TEST_MINIO=$(MINIO) $(GO_TEST) -parallel 4 -skip '^TestLifeOf|/SFTP' ./store/volumebackup)
endif

.PHONY: test-gitea
test-gitea: $(GIT_SERVER)
ifeq ($(GIT_SERVER),)
	@echo "=== SKIPPED: the test of deploys from a real Gitea. It needs micromamba, which installs Gitea from conda-forge."
else
	@$(call timed,deploys from a real Gitea,LATTICE_TEST_GITEA=$(GITEA) $(GO_TEST) -timeout 5m -run '^TestGitea' ./test/clustertest)
endif

.PHONY: test-bundle
test-bundle: bundle
	@$(call timed,unpacking the bundle,$(GO_TEST) -tags 'bundle nomsgpack' -run '^TestUnpack' ./cells/containerd)

.PHONY: test-clients
test-clients:
	@$(call timed,ltc for macOS and Windows,GOOS=darwin $(BUILD) -o /dev/null . && GOOS=windows $(BUILD) -o /dev/null .)

# The race detector would see nothing but the tests themselves.
build/e2e.test build/sequences.test build/clustertest.test: build/%.test: FORCE
	@GOGC=400 $(GO) test -c -vet=off -o $@ ./test/$*

E2E = env -C test/e2e ../../build/e2e.test -test.timeout 60m

.PHONY: test-e2e
test-e2e: build/e2e.test
	@$(call timed,end-to-end tests,$(E2E) -test.parallel 6 -test.skip '$(call long,test/e2e)')

# Parallel tests start in no particular order. The longest get their own process, so that they can't start last.
LONGEST = ^Test(DeploysLoseNoRows|ComposeFiles|Databases)$$

.PHONY: test-e2e-long test-e2e-longest test-e2e-long-others
test-e2e-long:
	@$(call timed,long end-to-end tests,$(MAKE) --jobs=2 test-e2e-longest test-e2e-long-others)

test-e2e-longest: export LATTICE_TEST_DATABASES = $(MORE_DATABASES:/complete=)
test-e2e-longest: build/e2e.test $(MORE_DATABASES)
	@$(E2E) -test.parallel 2 -test.run '$(LONGEST)'

test-e2e-long-others: export LATTICE_TEST_MINIO = $(S3_SERVER)
test-e2e-long-others: build/e2e.test build/lattice_amd64.deb $(S3_SERVER)
	@$(E2E) -test.parallel 6 -test.run '$(call long,test/e2e)' -test.skip '$(LONGEST)'

SEQUENCES = env -C test/sequences PATH="$$($(GO) env GOROOT)/bin:$$PATH" ../../build/sequences.test

.PHONY: test-sequences
test-sequences: build/sequences.test
	@$(call timed,fixed sequences,$(SEQUENCES) -test.timeout 20m)

gofmt    = $$($(GO) env GOROOT)/bin/gofmt $(1) $(wildcard *.go) $(filter-out bin/ build/ dist/,$(wildcard */))
prettier = node $(PRETTIER)/package/bin/prettier.cjs --log-level warn $(1) web/libraries web/static '!web/static/assets/vendor'

.PHONY: fmt
fmt: $(PRETTIER) ## format the Go code with gofmt and the dashboard with Prettier
	@$(call gofmt,-w)
	@$(call prettier,--write)

.PHONY: lint
lint: ## gofmt, Prettier, our style rules, go vet and staticcheck
	@$(call timed,lint,GOGC=400 $(MAKE) lint-all)

.PHONY: lint-all
lint-all: $(PRETTIER)
	@bad=$$($(call gofmt,-l)) && [ -z "$$bad" ] || { echo "$$bad"; echo "run make fmt"; exit 1; }
	@$(call prettier,--check) || { echo "run make fmt"; exit 1; }
	@$(GO_TEST) -run '^Test(Style|LinesFitOnAScreen)$$' ./test
	@$(GO) vet ./...
	@$(GO) tool staticcheck ./...

# The bundles are committed, so that building Lattice doesn't need npm.
.PHONY: web-libraries
web-libraries: ## bundle the dashboard's icons and editor, as web/libraries lists them
	@mkdir -p build/web-libraries && cp web/libraries/* build/web-libraries
	cd build/web-libraries && npm install --silent --ignore-scripts --no-package-lock && \
	  npx esbuild *.js --bundle --minify --format=esm --legal-comments=none --outdir=../../web/static/assets/vendor
	cp build/web-libraries/node_modules/lucide/LICENSE web/static/assets/vendor/lucide-LICENSE
	cp build/web-libraries/node_modules/diff/LICENSE web/static/assets/vendor/diff-LICENSE
	cd build/web-libraries/node_modules && tail -n +1 @codemirror/*/LICENSE @lezer/*/LICENSE @marijn/*/LICENSE \
	  crelt/LICENSE style-mod/LICENSE w3c-keyname/LICENSE >../../../web/static/assets/vendor/codemirror-LICENSE

.PHONY: vulncheck
vulncheck: ## look the dependencies up in Go's vulnerability database (needs internet)
	$(GO) tool govulncheck ./...

.PHONY: pictures
pictures: test-long-deps build ## make the pictures of README and docs
	@mkdir -p docs/pictures
	PICTURES=$(CURDIR)/docs/pictures $(GO) test -count=1 -timeout 40m -tags pictures,nomsgpack -run '^TestPictures' -v ./test/e2e

.PHONY: screenshots
screenshots: test-long-deps build ## take a screenshot of every page of the dashboard, into build/screenshots
	@mkdir -p build/screenshots
	SCREENSHOTS=$(CURDIR)/build/screenshots $(GO) test -count=1 -run '^TestDashboard' -timeout 30m ./test/e2e

# Debian starts what it installs: the test starts a libvirtd of its own where
# none runs, and ends it.
VAGRANT_PACKAGES := libvirt-daemon-system libvirt-clients qemu-system-x86 qemu-utils dnsmasq-base openssh-client jq

.PHONY: vagrant-test
vagrant-test: test-long-deps build ## three virtual machines without KVM: install, upgrade, reboot and power cuts; BRAINS=3 for three brains
	@for p in $(VAGRANT_PACKAGES); do dpkg -s $$p >/dev/null 2>&1 && continue; \
	  apt-get update -qq && RUNLEVEL=1 DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $(VAGRANT_PACKAGES) || exit 1; break; done
	BRAINS=$(BRAINS) vagrant/test/cluster.sh $(CURDIR)/build/vagrant

.PHONY: vagrant-build-test
vagrant-build-test: test-long-deps ## build from a fresh clone on a fresh Debian, with as much memory as Vagrant's first machine has
	ruby vagrant/test/build.rb $(MACHINE)/tree

.PHONY: arm-test
arm-test: build build/dist/lattice-linux-arm64 ## an emulated arm64 cell joins a brain, passes ltc test, and builds and runs apps
	@$(call apt,qemu-system-arm busybox-static cpio kmod e2fsprogs iproute2 curl jq)
	test/arm/machine.sh $(CACHE)/machine-arm64-1
	test/arm/test.sh bin/lattice build/dist/lattice-linux-arm64/lattice $(CACHE)/machine-arm64-1

MINUTES ?= 10
QUIET ?= 10

.PHONY: chaos
chaos: test-deps build ## random faults on BRAINS (default 3) brains and 3 cells for MINUTES (default 10), then alerts and QUIET minutes (10); SEED repeats a run
	@mkdir -p build; rm -f build/chaos.txt
	CHAOS_QUIET=$(QUIET) CHAOS_BRAINS=$(BRAINS) CHAOS_MINUTES=$(MINUTES) CHAOS_SEED=$(SEED) CHAOS_OUT=$(CURDIR)/build/chaos.txt \
	  $(GO) test -count=1 -timeout 0 -run '^TestChaos$$' -v ./test/e2e; code=$$?; cat build/chaos.txt; exit $$code

.PHONY: sequences
sequences: $(if $(LATTICE),,build) build/sequences.test ## random sequences of deploys and faults for MINUTES (default 10), with SEED, on the binary LATTICE
	@$(call apt,btrfs-progs restic git openssh-client nftables iproute2 procps)
	@$(SEQUENCES) -test.run '^TestSequences$$' -minutes $(MINUTES) -lattice '$(abspath $(LATTICE))' -replay '$(REPLAY)' \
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
	@$(call apt,restic e2fsprogs)
	cd cells/backup && BACKUPS=$(BACKUPS) $(GO) test -exec 'unshare --mount' -count=1 -timeout 0 -v -run '^TestBackupsOfAChangingVolume$$'

.PHONY: fork-soak
fork-soak: FORKS = 20
fork-soak: build build/e2e.test ## FORKS (default 20) forks of four databases under writes; each must have all that was acknowledged
	@$(call apt,$(TEST_PACKAGES) $(LONG_TEST_PACKAGES))
	LATTICE_TEST_FORKS=$(FORKS) $(E2E) -test.v -test.run '^TestForksOfDatabases$$'

.PHONY: volume-soak
volume-soak: FAULTS = 1000
volume-soak: ## FAULTS (default 1000) random cuts, kills and power losses under volumes that fail over, CLUSTERS at a time; SEED repeats the choices
	@$(call apt,btrfs-progs e2fsprogs)
	cd test/clustertest && VOLUME_FAULTS=$(FAULTS) VOLUME_SEED=$(SEED) \
	  $(GO) test -exec 'unshare --mount' -count=1 -timeout 0 -parallel $(CLUSTERS) \
	  -run '^Test(VolumeSoak|VolumesOutlastTheLeader|OneWayPartitions|FailoverWaitsForAFormerWitness)$$'

.PHONY: etcd-soak
etcd-soak: ## three members of etcd under random faults, with slow disks, and with busy cores, for MINUTES (default 10) each
	@$(call apt,strace)
	ETCD_SOAK=$(MINUTES)m $(GO) test -count=1 -timeout 0 -parallel 1 -run '^Test(Histories|NoElection)' -v ./store/etcd

.PHONY: three-machines-test
three-machines-test: test-long-deps build build/e2e.test ## three brains under load: power cuts, partitions, full disks, restarts, an upgrade, shrinking
	LATTICE_E2E_THREE_MACHINES=1 $(E2E) -test.parallel 2 -test.v -test.run '^TestThreeMachines'

CUTS ?= 200

.PHONY: power-test
power-test: test-deps build ## cut the power CUTS times (default 200) during deploys, pushes, builds and restores; SEED chooses the moments
	POWER_CUTS=$(CUTS) POWER_SEED=$(SEED) $(GO) test -count=1 -timeout 0 -run '^TestPowerCuts$$' -v ./test/e2e

.PHONY: fuzz
fuzz: ## fuzz the planner and every parser of outside input for FUZZTIME (default 30s) each
	@for pkg in $$($(GO) list ./...); do \
	  for f in $$($(GO) test -list '^Fuzz' $$pkg 2>/dev/null | grep '^Fuzz'); do \
	    $(GO) test -run '^$$' -fuzz "^$$f\$$" -fuzztime $${FUZZTIME:-30s} $$pkg || exit 1; done; done

include test/bench/bench.mk test/conformance/conformance.mk deploy/release.mk

.PHONY: clean
clean: ## delete what was built
	rm -rf bin build dist cells/containerd/bundle/out node/cell/bundle
