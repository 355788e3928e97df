# Included from the top Makefile. These are the packages and programs that each tier of the tests needs.

TEST_PACKAGES := $(UP_PACKAGES) curl e2fsprogs git-lfs iproute2 nftables openssl procps

# Among these are musl to look up names, a browser, an image with a shell, and real clients and servers to talk to.
INTEGRATION_PACKAGES := $(TEST_PACKAGES) apparmor musl-tools docker-registry iptables chromium nghttp2-client openssh-client \
  openssh-sftp-server python3-aiosmtpd knot busybox-static jq redis-server redis-tools skopeo rsyslog rsyslog-openssl shellcheck gawk mawk

# The long tests also need Vagrant, machines with systemd as init, and real programs for Compose services.
VAGRANT_PACKAGES := vagrant vagrant-libvirt qemu-utils ruby-webrick
LONG_TEST_PACKAGES := $(VAGRANT_PACKAGES) debootstrap systemd-container nginx-light iputils-ping libcap2-bin \
  postgresql python3-flask python3-gunicorn python3-psycopg2 python3-psycopg python3-pkg-resources mariadb-server-core mariadb-client sqlite3

# Built once for all checkouts, and linked to build/: the buildpacks lifecycle, an
# accessibility checker, Prettier and TypeScript from npm, a Debian with systemd, receivers for logs, an S3 server, database drivers,
# and the older releases to upgrade from. None of them is distributed with lattice.
CACHE     := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/lattice-test
LIFECYCLE := $(CACHE)/lifecycle-0.21.18
AXE       := $(CACHE)/axe-4.14.2
PRETTIER  := $(CACHE)/prettier-3.10.3
TYPES     := $(CACHE)/typescript-$(firstword $(shell cksum web/types/package-lock.json))
MACHINE   := $(CACHE)/machine-bookworm-3
FIREWALLS := $(CACHE)/firewalls-bookworm-2
COLLECTOR := $(CACHE)/collector-0.146.0
MINIO     := $(CACHE)/minio-2025.01.20.14.49.07
GITEA     := $(CACHE)/gitea-1.25.5
RESTIC    := $(CACHE)/restic-0.18.1
DATABASES := $(CACHE)/postgresql-18-valkey-9
DRIVERS   := $(CACHE)/drivers-1
PROMTOOL  := $(CACHE)/promtool
NFPM      := $(CACHE)/nfpm-2.49.1
OLDER     := $(CACHE)/base/c70caecc/bin/lattice

# Every release, the oldest first, as in test/releases. Each takes minutes to build, so only the part that needs them waits for that.
RELEASES := $(patsubst %,$(CACHE)/base/%/bin/lattice,d570e5d fea1320 8863a4f7 c70caecc cfe9aff1)
RELEASES_FOR_PARTS := $(if $(filter upgrades,$(or $(PARTS),upgrades)),$(RELEASES))

$(LIFECYCLE):
	@echo "building the buildpacks lifecycle"
	@rm -rf $@.new && mkdir -p $@.new
	@$(GO) build -C $$(GOFLAGS=-mod=mod $(GO) mod download -json github.com/buildpacks/lifecycle@v0.21.18 | sed -n 's/.*"Dir": "\(.*\)".*/\1/p') \
	  -ldflags "-s -w -X github.com/buildpacks/lifecycle/cmd.Version=0.21.18" -o $@.new/ ./cmd/lifecycle ./cmd/launcher
	@mv $@.new $@

unpack-from-npm = rm -rf $@.new && mkdir -p $@.new && (cd $@.new && tar xzf "$$(npm pack --silent $(1))") && mv $@.new $@

# The long tests only download packages with npm, so Debian's is good enough. Under sudo, the user's own may not be on the PATH.
$(AXE):
	@command -v npm >/dev/null || tool/apt-install npm
	@$(call unpack-from-npm,axe-core@4.14.2)

$(PRETTIER): | need-node
	@$(call unpack-from-npm,prettier@3.10.3)

$(TYPES): | need-node
	@echo "installing TypeScript and openapi-typescript"
	@rm -rf $@.new && mkdir -p $@.new && cp web/types/package.json web/types/package-lock.json $@.new
	@cd $@.new && npm ci --loglevel=error --ignore-scripts --no-audit --no-fund >/dev/null
	@mv $@.new $@

$(COLLECTOR):
	@echo "building the OpenTelemetry collector's receivers"
	@mkdir -p $(CACHE)
	@$(GO) build -C logs/drain/testdata/collector -mod=readonly -o $@.new . && mv $@.new $@

# Debian has no mysql2, and its node-pg only installs beside its own Node.js.
$(DRIVERS):
	@echo "installing database drivers for Go and Node.js"
	@command -v npm >/dev/null || tool/apt-install npm
	@rm -rf $@.new && mkdir -p $@.new
	@$(GO) build -C test/e2e/testdata/drivers -mod=readonly -o $@.new/go .
	@npm install --silent --ignore-scripts --prefix $@.new pg@8.23.1 mysql2@3.27.0
	@mv $@.new $@

# Debian 13 has a package for promtool. In Debian 12 it's part of prometheus, and installing that would add a server.
$(PROMTOOL):
	@echo "unpacking promtool from Debian's package"
	@rm -rf $@.new && mkdir -p $@.new && apt-get update -qq
	@package=$$(apt-cache pkgnames promtool | grep -x promtool || echo prometheus) && \
	  cd $@.new && apt-get download -qq -o APT::Sandbox::User=root $$package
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

$(RESTIC):
	@echo "installing restic from conda-forge"
	@rm -rf $@.new && mkdir -p $@.new/only
	@micromamba create --yes --quiet --root-prefix $@.new/root --prefix $@.new/env --override-channels --channel conda-forge \
	  --no-deps restic=$(@:$(CACHE)/restic-%=%)
	@mv $@.new/env/bin/restic $@.new/only && mv $@.new/only $@ && rm -rf $@.new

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

# Debian 12 has restic 0.14, and newer systems have 0.18. The long tests use that, and the other tiers the machine's own.
NEW_RESTIC := $(if $(wildcard $(RESTIC))$(shell command -v micromamba),$(RESTIC))

.PHONY: test-integration-deps
test-integration-deps: can-run build-deps
	@tool/apt-install $(INTEGRATION_PACKAGES)
	@$(MAKE) --silent --jobs=2 $(LIFECYCLE) $(COLLECTOR) $(PROMTOOL)
	@mkdir -p build && ln -sfn $(LIFECYCLE) build/lifecycle && ln -sfn $(COLLECTOR) build/collector && ln -sfn $(PROMTOOL) build/promtool

.PHONY: test-long-deps
test-long-deps: test-integration-deps
	@tool/apt-install $(LONG_TEST_PACKAGES)
	@$(MAKE) --silent --jobs=2 $(RELEASES_FOR_PARTS) $(AXE) $(MACHINE) $(FIREWALLS) $(NFPM) $(DRIVERS) $(S3_SERVER) $(GIT_SERVER) \
	  $(MORE_DATABASES) $(NEW_RESTIC)
	@ln -sfn $(DRIVERS) build/drivers
	@ln -sfn $(AXE) build/axe && ln -sfn $(MACHINE) build/machine && ln -sfn $(FIREWALLS) build/firewalls && ln -sfn $(CACHE)/base build/base
