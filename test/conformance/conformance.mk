# Included from the top Makefile. None of this runs in CI, where test/e2e runs the scenarios against Lattice.

DOCKER   := $(CACHE)/docker-1
PROGRAMS := $(CACHE)/programs-1

SITE_PACKAGES := busybox-static curl debian-archive-keyring docker-registry iproute2 iptables jq openssh-client openssl procps

# $(call on-site,ENGINE,ARGUMENTS,SCRIPTS) runs scripts on a new site, and removes it.
on-site = site=$$(mktemp -d -t lattice-site-XXXXXX) && trap 'test/conformance/site remove $$site' EXIT && trap 'exit 1' INT TERM && \
	test/conformance/site $(1) $$site $(2) && test/conformance/run $$site $(3)

.PHONY: docker
docker:
	@tool/apt-install $(SITE_PACKAGES)
	@test/conformance/install-docker $(DOCKER)

SCENARIOS ?= *

.PHONY: conformance
conformance: docker ## check the Compose scenarios against the real Docker Compose; SCENARIOS='up-*' chooses some
	@$(call on-site,docker,$(DOCKER),test/conformance/scenarios/$(SCENARIOS).sh)

.PHONY: conformance-programs
conformance-programs: export LAYER = $(PROGRAMS)/layer.tar
conformance-programs: export LIMIT = 900
conformance-programs: export PATIENCE = 180
conformance-programs: docker build ## use WordPress, Gitea and Flask with Docker Compose, and then with ltc compose
	@tool/apt-install debootstrap
	@$(MAKE) --silent $(MACHINE)
	@test/conformance/install-programs $(PROGRAMS) $(MACHINE)/tree
	@echo "=== Docker Compose"
	@$(call on-site,docker,$(DOCKER),test/conformance/programs/*.sh)
	@echo "=== ltc compose"
	@$(call on-site,lattice,bin/lattice 1,test/conformance/programs/*.sh)
