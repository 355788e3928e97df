# Included from the top Makefile. "go build -tags bundle" needs what bundle
# creates: runc, lattice-shim, lattice-helper, lattice-init,
# lattice-netd, lattice-builder and lattice-etcd, built from the module versions in go.mod and compressed.

BUNDLE     := cells/containerd/bundle/out/programs.txt
BUNDLE_BIN := build/bundle

# runc is C in part.
BUILD_PACKAGES := gcc libc6-dev libseccomp-dev pkg-config zstd

.PHONY: bundle
bundle: $(BUNDLE)

# Fills Go's cache with the packages that don't need the bundle. All at once they keep every core
# busy, and each compiler is most efficient with one thread.
build/libraries: go.sum | build-deps
	@echo "compiling libraries"
	@all=$$($(GO) list -deps -f '{{if .DepOnly}}{{.ImportPath}} {{.Deps}}{{end}}' . ./cells/builder ./cells/netd ./store/etcd/server) && \
	  GOMAXPROCS=1 $(BUILD) -p $$(nproc) $$(echo "$$all" | grep -v lattice/cells/containerd | cut -d ' ' -f 1)
	@mkdir -p $(@D) && touch $@

.PHONY: build-deps
build-deps:
	@tool/apt-install $(BUILD_PACKAGES)
	@$(GO) version >/dev/null

# Every step runs each time, and does nothing if its result is up to date: only go build knows what a program depends on.
$(BUNDLE): $(addprefix $(BUNDLE_BIN)/,runc lattice-shim lattice-helper lattice-init lattice-netd lattice-builder lattice-etcd)
	@GOARCH= $(GO) run ./cells/containerd/bundle $(@D) $^

# Static, so that it runs everywhere; without libpathrs, which is Rust.
$(BUNDLE_BIN)/runc: FORCE | build/libraries build-deps
	@CGO_ENABLED=1 $(BUILD) -tags "seccomp netgo osusergo runc_nocriu urfave_cli_no_docs" -ldflags "-s -w -extldflags -static" -o $@ github.com/opencontainers/runc

$(BUNDLE_BIN)/lattice-init: cells/init/init.c | build-deps
	@mkdir -p $(@D)
	@$(CC) -std=gnu11 -O2 -Wall -Wextra -static -s -o $@ $<

# As containerd builds it itself: without gRPC it is half as large.
$(BUNDLE_BIN)/lattice-shim: TAGS = -tags no_grpc

$(BUNDLE_BIN)/lattice-etcd: FORCE | build/libraries
	@$(BUILD) -ldflags "-s -w" -o $@ ./store/etcd/server/lattice-etcd

$(BUNDLE_BIN)/lattice-%: FORCE | build/libraries
	@$(BUILD) $(TAGS) -ldflags "-s -w" -o $@ ./cells/$*

# The image of the sample app, which is in the binary.
HELLO := node/cell/bundle/hello.tar

# The app has no build ID, which go build needs to leave it alone, so the IDs of its packages are compared instead.
$(HELLO): FORCE | build/libraries
	@mkdir -p $(@D) $(BUNDLE_BIN)
	@ids=$$(GOARCH= $(GO) list -deps -export -f '{{.BuildID}}' ./examples/hello/...) || exit 1; \
	  [ -e $@ ] && [ "$$ids" = "$$(cat $(BUNDLE_BIN)/hello.ids 2>/dev/null)" ] || { echo "building the sample app" && \
	  GOARCH= $(GO) run ./examples/hello/image -o $@ $(addprefix -arch ,$(GOARCH)) && echo "$$ids" >$(BUNDLE_BIN)/hello.ids; }
