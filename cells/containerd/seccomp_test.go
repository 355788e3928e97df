package containerd

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The seccomp filter must keep every system call that 64-bit programs have.
func TestNoNativeSyscallIs32Bit(t *testing.T) {
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "golang.org/x/sys").Output()
	if err != nil {
		t.Fatal(err)
	}

	for _, arch := range []string{"amd64", "arm64"} {
		source, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "unix", "zsysnum_linux_"+arch+".go"))
		names := regexp.MustCompile(`SYS_(\w+)`).FindAllSubmatch(source, -1)
		if err != nil || len(names) < 300 {
			t.Fatalf("%s: found %d system calls: %v", arch, len(names), err)
		}

		for _, m := range names {
			if name := strings.ToLower(string(m[1])); is32BitSyscall(name) {
				t.Errorf("%s would be denied on %s", name, arch)
			}
		}
	}
}
