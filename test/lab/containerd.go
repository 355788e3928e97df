package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const containerdModule = "github.com/containerd/containerd/v2"

// BuildContainerd builds containerd and ctr into the directory bin, in the version that our go.mod pins but with their
// own dependencies.
func BuildContainerd(bin string) error {
	version, err := Output(exec.Command("go", "list", "-m", "-f", "@{{.Version}}", containerdModule))
	if err != nil {
		return err
	}
	version = strings.TrimSpace(version)
	// The Makefile's GOFLAGS would turn off inlining in their gRPC.
	return Run("env", "GOFLAGS=-trimpath -gcflags=all=-dwarf=false", "CGO_ENABLED=0", "GOBIN="+bin,
		"go", "install", containerdModule+"/cmd/containerd"+version, containerdModule+"/cmd/ctr"+version)
}

// StartContainerd starts the containerd in bin on the host, as a peer for benchmarks.
func (h *Host) StartContainerd(bin string) (pid int, err error) {
	base := h.containerdBase()
	config := fmt.Sprintf("version = 3\nroot = %q\nstate = %q\n[grpc]\naddress = %q\n", base+"-root", base+"-state", base+".sock")
	if err := os.WriteFile(base+".toml", []byte(config), 0o600); err != nil {
		return 0, err
	}
	return h.Start("containerd successfully booted", filepath.Join(bin, "containerd"), "-c", base+".toml")
}

// Ctr runs the ctr in bin against the containerd that StartContainerd has started.
func (h *Host) Ctr(bin string, args ...string) error {
	return h.Run(filepath.Join(bin, "ctr"), append([]string{"-a", h.containerdBase() + ".sock"}, args...)...)
}

func (h *Host) containerdBase() string { return filepath.Join(h.lab.Dir, h.Name+"-containerd") }
