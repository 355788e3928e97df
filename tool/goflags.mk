# Included from the top Makefile. These are the go command's flags.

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

# The libraries are matched by their directories in the module cache. Go 1.27 compiles a pattern of import paths again for each
# package, which adds 20 seconds of CPU time to `go test ./...`. Patterns of directories must be relative, so these climb to the root.
ANY_DIRECTORY := ../../../../../../../../../../../../../../../../...
COMMON_FLAGS += -gcflags=all=-dwarf=false $(foreach l,$(COLD_LIBRARIES),'-gcflags=$(ANY_DIRECTORY)/$(l)...=-dwarf=false -l')

# A nested make must not repeat the flags.
export GOFLAGS := $(strip $(subst $(COMMON_FLAGS),,$(GOFLAGS)) $(COMMON_FLAGS))
