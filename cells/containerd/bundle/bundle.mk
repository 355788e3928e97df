# Included from the top Makefile. "go build -tags bundle" needs what bundle
# creates: runc, lattice-shim, lattice-helper, lattice-init,
# lattice-netd and lattice-builder, built from the module versions in go.mod and compressed.

BUNDLE     := cells/containerd/bundle/out/programs.txt
BUNDLE_BIN := build/bundle

.PHONY: bundle
bundle: build-deps build/libraries
	@$(MAKE) --silent --jobs=2 $(BUNDLE)

# Fills Go's cache with the packages that don't need the bundle. All at once they keep every core
# busy, and each compiler is most efficient with one thread.
build/libraries: go.sum
	@echo "compiling libraries"
	@export CGO_ENABLED=0; all=$$($(GO) list -deps -f '{{if .DepOnly}}{{.ImportPath}} {{.Deps}}{{end}}' . ./cells/builder ./cells/netd) && \
	  GOMAXPROCS=1 $(BUILD) -p $$(nproc) $$(echo "$$all" | grep -v lattice/cells/containerd | cut -d ' ' -f 1)
	@mkdir -p $(@D) && touch $@

.PHONY: build-deps
build-deps: # runc is C in part
	@$(call apt,gcc libc6-dev libseccomp-dev pkg-config zstd)

$(BUNDLE): $(BUNDLE_BIN)/runc $(BUNDLE_BIN)/lattice-shim $(BUNDLE_BIN)/lattice-helper $(BUNDLE_BIN)/lattice-init $(BUNDLE_BIN)/lattice-netd $(BUNDLE_BIN)/lattice-builder $(wildcard cells/containerd/bundle/*.go)
	@echo "compressing them"
	@GOARCH= CGO_ENABLED=0 $(GO) run -trimpath ./cells/containerd/bundle $(@D) $(filter $(BUNDLE_BIN)/%,$^)

# Static, so that it runs everywhere; without libpathrs, which is Rust.
$(BUNDLE_BIN)/runc: go.sum | build-deps
	@echo "building $(@F)"
	@CGO_ENABLED=1 $(BUILD) -tags "seccomp netgo osusergo runc_nocriu urfave_cli_no_docs" -ldflags "-s -w -extldflags -static" -o $@ github.com/opencontainers/runc

# As containerd builds it itself: without gRPC it is half as large.
$(BUNDLE_BIN)/lattice-shim: go.sum $(wildcard app/*.go cells/logship/*.go cells/shim/*.go)
	@echo "building $(@F)"
	@CGO_ENABLED=0 $(BUILD) -tags no_grpc -ldflags "-s -w" -o $@ ./cells/shim

$(BUNDLE_BIN)/lattice-helper: go.sum $(wildcard app/*.go cells/helper/*.go cells/buildcontext/*.go internal/tarball/*.go)
	@echo "building $(@F)"
	@CGO_ENABLED=0 $(BUILD) -ldflags "-s -w" -o $@ ./cells/helper

$(BUNDLE_BIN)/lattice-init: cells/init/init.c | build-deps
	@echo "building $(@F)"
	@mkdir -p $(@D)
	@$(CC) -std=gnu11 -O2 -Wall -Wextra -static -s -o $@ $<

$(BUNDLE_BIN)/lattice-netd: go.sum $(wildcard app/*.go cells/*.go cells/netd/*.go cells/netd/control/*.go)
	@echo "building $(@F)"
	@CGO_ENABLED=0 $(BUILD) -ldflags "-s -w" -o $@ ./cells/netd

$(BUNDLE_BIN)/lattice-builder: go.sum $(wildcard app/*.go cells/builder/*.go cells/buildcontext/*.go internal/tarball/*.go)
	@echo "building $(@F)"
	@CGO_ENABLED=0 $(BUILD) -ldflags "-s -w" -o $@ ./cells/builder
