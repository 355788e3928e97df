# Included from the top Makefile. The benchmarks install their peers from Debian, among them Docker, nginx and HAProxy.

##@ Benchmarks

.PHONY: bench
bench: bench-start bench-images bench-network bench-logs bench-router bench-scheduler bench-scale bench-failover bench-compose bench-idle bench-deploy bench-volumes bench-backups bench-sleep bench-forks bench-rewind ## run all benchmarks

# An older revision to compare with: make bench-router BASE=c70caecc
BASE_DIR = $(CACHE)/base/$(BASE)

$(CACHE)/base/%/bin/bench-router: $(CACHE)/base/%/bin/lattice
	$(GO) build -C $(CACHE)/base/$* -o bin/bench-router $$(cd $(CACHE)/base/$* && echo ./*/bench/router)

$(CACHE)/base/%/bin/bench-scale: $(CACHE)/base/%/bin/lattice
	$(GO) build -C $(CACHE)/base/$* -tags bundle -o bin/bench-scale $$(cd $(CACHE)/base/$* && echo ./*/bench/scale)

.PHONY: bench-start
bench-start: build $(if $(BASE),$(BASE_DIR)/bin/lattice) ## time from create to the first answer, beside ctr
	$(GO) run ./test/bench/start $(if $(BASE),-base $(BASE_DIR)/bin/lattice)

.PHONY: bench-images
bench-images: build ## time to pull an image, beside ctr, on one cell and on three at once
	$(GO) run ./test/bench/images

.PHONY: bench-network
bench-network: build ## throughput and latency between apps, beside the bare network and Docker's bridge
	@tool/apt-install docker.io iptables
	$(GO) run ./test/bench/network

.PHONY: bench-compose
bench-compose: docker build ## up, restart, run and down of five services, beside Docker Compose
	@test/bench/compose.sh bin/lattice $(DOCKER) $(ROUNDS)

# One round takes 18 minutes.
.PHONY: bench-idle
bench-idle: docker build bin/bench-growth ## what a quiet cluster costs in CPU time, memory and writes, beside Docker; ROUNDS=3 gives medians
	@test/bench/idle.sh bin/lattice $(DOCKER) bin/bench-growth $(ROUNDS)

.PHONY: bench-deploy
bench-deploy: docker build ## a one-line change from git push to the new answer, beside docker compose up -d --build
	@tool/apt-install git
	$(GO) build -o bin/bench-deploy ./test/bench/deploy
	@test/bench/deploy.sh bin/lattice $(DOCKER) bin/bench-deploy $(ROUNDS)

# Debian's syslog-ng can't be installed beside rsyslog.
$(CACHE)/syslog-ng:
	rm -rf $@.new && mkdir -p $@.new && apt-get update -qq
	cd $@.new && apt-get download -qq syslog-ng-core && dpkg -x *.deb .
	mv $@.new $@

.PHONY: bench-logs
bench-logs: build $(CACHE)/syslog-ng ## logs beside rsyslog and syslog-ng, and searches beside ripgrep
	@tool/apt-install rsyslog rsyslog-openssl ripgrep openssl procps iproute2 libivykis0 libnet1 libpcre3 libwrap0 libglib2.0-0 libjson-c5
	$(GO) build -o bin/bench-logs ./test/bench/logs
	@bin/bench-logs -syslog-ng $(CACHE)/syslog-ng

.PHONY: bench-scheduler
bench-scheduler: ## placements beside Diego's, and on large clusters, on one core
	$(GO) run ./test/bench/scheduler

.PHONY: bench-scale
bench-scale: bundle $(HELLO) $(if $(BASE),$(BASE_DIR)/bin/bench-scale) ## one brain with 1,000 simulated cells and 50,000 instances, then more; the same with three
	$(GO) run -tags bundle,nomsgpack ./test/bench/scale $(if $(BASE),-base $(BASE_DIR)/bin/bench-scale)

# Nomad is a peer only, and Debian has none.
$(CACHE)/nomad/bin/nomad:
	@command -v micromamba >/dev/null || { echo "install micromamba to get Nomad from conda-forge, or set NOMAD to Nomad's binary"; exit 1; }
	micromamba create --yes --quiet --prefix $(CACHE)/nomad --override-channels --channel conda-forge nomad=1.11

NOMAD ?= $(CACHE)/nomad/bin/nomad

.PHONY: bench-failover
bench-failover: build $(NOMAD) ## cut off the leader of three brains 20 times, beside Nomad and keepalived
	@tool/apt-install keepalived
	$(GO) build -o bin/bench-failover ./test/bench/failover
	@bin/bench-failover -nomad $(NOMAD) $(if $(ROUNDS),-cuts $(ROUNDS))

# A quick run: make bench-volumes ARGS='-large-mb 200 -rounds 1 -scale 1 -idle 10s -failovers 1'
.PHONY: bench-volumes
bench-volumes: build ## PostgreSQL on volumes with copies; small changes beside rsync; moves, failovers and idle volumes
	@tool/apt-install btrfs-progs rsync postgresql busybox-static
	$(GO) build -o bin/bench-volumes ./test/bench/volumes
	@bin/bench-volumes $(ARGS)

# A quick run: make bench-backups MB=200 ROUNDS=1
.PHONY: bench-backups
bench-backups: build $(OLDER) ## time, room and pause of a plain volume's backups, beside restic alone and version 0.3.0
	@tool/apt-install restic sqlite3 busybox-static
	$(GO) build -o bin/bench-backups ./test/bench/backups
	@bin/bench-backups -base $(OLDER) $(if $(MB),-mb $(MB)) $(if $(ROUNDS),-rounds $(ROUNDS))

# A layer with the programs of bench-sleep. The packages are only unpacked, so Python's are compiled here.
SLEEPERS := $(CACHE)/sleepers-1.tar.gz

$(SLEEPERS): | $(GITEA)
	@echo "unpacking Node, Python and Tomcat from Debian's packages"
	@rm -rf $@.new && mkdir -p $@.new/partial $@.new/tree && apt-get update -qq
	@apt-get install -qq --download-only --no-install-recommends -o Dir::State::status=/dev/null -o Dir::Cache::archives=$@.new \
	  -o APT::Sandbox::User=root base-files dash coreutils git nodejs node-express gunicorn python3-flask tomcat10 default-jre-headless >/dev/null
	@for p in $@.new/*.deb; do dpkg-deb --extract $$p $@.new/tree || exit 1; done
	@chroot $@.new/tree sh -c 'python3 -m compileall -qq /usr/lib/python3*'
	@cp $(GITEA) $@.new/tree/usr/bin/gitea
	@tar -C $@.new/tree --exclude=./usr/share/doc --exclude=./usr/share/man --exclude=./usr/share/locale -I 'gzip -1' -cf $@.new/layer .
	@mv $@.new/layer $@ && rm -rf $@.new

# A quick run: make bench-sleep ARGS='-only thaw,wake,memory -apps 10 -rounds 1'
.PHONY: bench-sleep
bench-sleep: build $(SLEEPERS) $(OLDER) ## memory and CPU time of sleeping apps, and how fast they wake; turns on a swap file while it runs
	@tool/apt-install postgresql busybox-static
	$(GO) build -o bin/bench-sleep ./test/bench/sleep
	@bin/bench-sleep -layer $(SLEEPERS) -base $(OLDER) $(ARGS)

# A quick run: make bench-forks MB=100 FORKS=3 ROUNDS=1
.PHONY: bench-forks
bench-forks: build ## time, disk and memory of forks of PostgreSQL, beside dump and restore; turns on a swap file for a moment
	@tool/apt-install btrfs-progs postgresql busybox-static python3-flask python3-gunicorn python3-psycopg2 python3-pkg-resources
	$(GO) build -o bin/bench-forks ./test/bench/forks
	@bin/bench-forks $(if $(MB),-mb $(MB)) $(if $(FORKS),-forks $(FORKS)) $(if $(ROUNDS),-rounds $(ROUNDS))

# A quick run: make bench-rewind ARGS='-mb 100 -seconds 5 -rounds 1 -restores 5'
.PHONY: bench-rewind
bench-rewind: build ## what point-in-time recovery costs PostgreSQL, how fast it restores beside pg_restore, and whether it's exact
	@tool/apt-install btrfs-progs postgresql busybox-static zstd
	$(GO) build -o bin/bench-rewind ./test/bench/rewind
	@bin/bench-rewind $(ARGS)

# An older build: make bench-growth ARGS='-lattice PATH'
.PHONY: bench-growth
bench-growth: docker build bin/bench-growth ## the last part of bench-idle: a deploy and a dashboard page beside 60 silent projects; ltc's start
	@bin/bench-growth -docker $(DOCKER)/usr/bin/docker $(ARGS)

bin/bench-growth: FORCE
	@tool/apt-install chromium busybox-static
	$(GO) build -o $@ ./test/bench/growth

.PHONY: bench-router
bench-router: $(if $(BASE),$(BASE_DIR)/bin/bench-router) ## the router beside nginx, HAProxy, Caddy and httputil.ReverseProxy
	@tool/apt-install wrk nginx-light haproxy caddy
	$(GO) run ./test/bench/router $(if $(BASE),-base $(BASE_DIR)/bin/bench-router)
