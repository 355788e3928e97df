package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestNetworkFinding(t *testing.T) {
	for fix, err := range map[string]error{
		"CONFIG_NF_TABLES_IPV4": errors.Join(syscall.EOPNOTSUPP, syscall.ENOENT, syscall.ENOENT),
		"--privileged":          syscall.EPERM,
		"max_net_namespaces":    syscall.ENOSPC,
	} {
		f := networkFinding(err)
		if !PreventsContainers(f) || !strings.Contains(f.Fix, fix) || strings.Contains(f.Message, "\n") {
			t.Errorf("got %+v, want one line and a fix with %s", f, fix)
		}
	}
}

func TestHasInternalProcesses(t *testing.T) {
	for about, c := range map[string]struct {
		files map[string]string
		want  bool
	}{
		"version 1":                {nil, false},
		"a machine":                {map[string]string{"cgroup.procs": "2\n"}, false},
		"a container with systemd": {map[string]string{"cgroup.type": "domain\n", "cgroup.procs": ""}, false},
		"a container with a shell": {map[string]string{"cgroup.type": "domain\n", "cgroup.procs": "1\n"}, true},
	} {
		dir := t.TempDir()
		for name, text := range c.files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := hasInternalProcesses(dir); got != c.want {
			t.Errorf("%s: got %v", about, got)
		}
	}
}
