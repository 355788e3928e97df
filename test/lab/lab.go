// Package lab makes hosts for the end-to-end tests and the benchmarks: network namespaces on a shared switch, each with
// an address and directories for lattice. The package needs root, ip and nsenter. measure.go has the arithmetic that
// the benchmarks share.
//
// Add, Start and Close must not be called concurrently; everything else may be.
package lab

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Gateway is every host's default route. Nothing answers there.
const Gateway = "10.99.0.254"

// A Lab is a set of hosts on a shared switch.
type Lab struct {
	Dir string // a temporary directory, removed by Close
	ID  string // unique on this machine, at most 8 characters

	// DataDisks gives the machines that are added from now on an ext4 disk for their data directory.
	DataDisks bool

	hosts int
	ends  []func() error // the cleanups that Close runs, last first
}

// TempDir returns the directory for large temporary files: $TMPDIR, or /var/tmp. On many systems, /tmp is in memory, and too small.
func TempDir() string { return cmp.Or(os.Getenv("TMPDIR"), "/var/tmp") }

// New makes a lab without hosts.
func New() (*Lab, error) {
	dir, err := os.MkdirTemp(TempDir(), "lattice-lab-")
	if err != nil {
		return nil, err
	}

	id := strings.TrimPrefix(filepath.Base(dir), "lattice-lab-")
	l := &Lab{Dir: dir, ID: id[max(0, len(id)-8):]}
	l.Defer(func() error { return os.RemoveAll(dir) })
	if err = l.addNamespace(l.namespace("sw")); err == nil {
		err = IP(l.namespace("sw"), "link add sw type bridge", "link set sw up")
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// Add connects a new host to the switch. addr is in 10.99.0.0/24; if addr is empty, the n-th host gets 10.99.0.n.
func (l *Lab) Add(name, addr string) (*Host, error) {
	l.hosts++
	if addr == "" {
		addr = fmt.Sprint("10.99.0.", l.hosts)
	}

	dir := filepath.Join(l.Dir, name)
	h := &Host{Name: name, Namespace: l.namespace(name), Addr: addr, Data: dir, Home: dir + "-home", lab: l}
	if err := errors.Join(os.Mkdir(h.Data, 0o700), os.Mkdir(h.Home, 0o700), l.addNamespace(h.Namespace)); err != nil {
		return nil, err
	}

	sw, port := l.namespace("sw"), fmt.Sprint("p", l.hosts)
	h.port = port
	return h, errors.Join(
		IP(h.Namespace, "link add eth0 type veth peer name "+port+" netns "+sw),
		IP(sw, "link set "+port+" master sw up"),
		IP(h.Namespace, "addr add "+addr+"/24 dev eth0", "link set lo up", "link set eth0 up", "route add default via "+Gateway),
	)
}

// AddAll adds hosts with consecutive addresses and returns the hosts by name.
func (l *Lab) AddAll(names ...string) (hosts map[string]*Host, err error) {
	hosts = map[string]*Host{}
	for _, name := range names {
		if hosts[name], err = l.Add(name, ""); err != nil {
			return nil, err
		}
	}
	return hosts, nil
}

// Defer has Close call end, before undoing anything that was made earlier.
func (l *Lab) Defer(end func() error) { l.ends = append(l.ends, end) }

// Close stops everything that was started, and removes the hosts and the directory. Close continues after errors.
func (l *Lab) Close() (err error) {
	for _, end := range slices.Backward(l.ends) {
		err = errors.Join(err, end())
	}
	l.ends = nil
	return err
}

func (l *Lab) namespace(name string) string { return "lat" + l.ID + "-" + name }

func (l *Lab) addNamespace(name string) error {
	if err := Run("ip", "netns", "add", name); err != nil {
		return err
	}
	l.Defer(func() error { return Run("ip", "netns", "del", name) })
	return nil
}

// IP runs commands of ip(8), such as "link set lo up", in a namespace, and stops at the first that fails.
func IP(namespace string, commands ...string) error {
	for _, c := range commands {
		if err := Run("ip", append([]string{"-n", namespace}, strings.Fields(c)...)...); err != nil {
			return err
		}
	}
	return nil
}

// Run runs a command outside the hosts. The error includes the command's output.
func Run(name string, args ...string) error {
	_, err := Output(exec.Command(name, args...))
	return err
}

// Output runs cmd and returns the standard output. The error includes all output.
func Output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, out, &stderr)
	}
	return string(out), nil
}
