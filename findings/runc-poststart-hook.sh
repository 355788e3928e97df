#!/usr/bin/env bash
# runc 1.5.2: a poststart hook runs during `runc create`, before the container's program.
#
# By the OCI runtime specification it belongs to `start`, and follows the program's
# launch. containerd calls the two separately, so there such a hook also runs for a
# container that is never started. It also means that `runc start` runs no hooks on
# the host, which cells/shim relies on.
#
# Output seen:
#
#	after create: hook ran, container created
#	after start: hook ran 1 time
#
# Needs Go, gcc, root, and access to a Go module proxy. Exits with 1 if the output changes.
set -euo pipefail
dir=$(mktemp -d)
name=poststart-$$
runc() { "$dir/runc" --root "$dir/state" "$@"; }
trap 'runc delete --force "$name" 2>/dev/null || true; rm -rf "$dir"' EXIT
cd "$dir"
GOFLAGS='' GOBIN=$dir go install -trimpath -tags runc_nocriu github.com/opencontainers/runc@v1.5.2
mkdir rootfs
echo 'int main(void) { return 0; }' | gcc -static -x c -o rootfs/app -
cat >config.json <<JSON
{
  "ociVersion": "1.2.0",
  "root": {"path": "rootfs"},
  "process": {"args": ["/app"], "cwd": "/", "user": {"uid": 0, "gid": 0}},
  "mounts": [{"destination": "/proc", "type": "proc", "source": "proc"}],
  "linux": {"namespaces": [{"type": "pid"}, {"type": "mount"}]},
  "hooks": {"poststart": [{"path": "/bin/sh", "args": ["sh", "-c", "echo ran >>$dir/hook"]}]}
}
JSON
touch hook
runc create "$name" </dev/null
echo "after create: hook $(cat hook), container $(runc state "$name" | sed -n 's/.*"status": "\(.*\)".*/\1/p')" | tee out
runc start "$name"
echo "after start: hook ran $(wc -l <hook) time" | tee -a out
diff - out <<'WANT'
after create: hook ran, container created
after start: hook ran 1 time
WANT
