package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/cells/netd/control"
	"lattice/test/needs"
)

const lookupEnv = "LATTICE_TEST_LOOKUP"

// TestMain also lets the test binary act as lattice-netd, and as a Go program
// that looks up a name.
func TestMain(m *testing.M) {
	if os.Getenv(control.FilesEnv) != "" {
		main()
		return
	}

	if name := os.Getenv(lookupEnv); name != "" {
		ips, err := (&net.Resolver{PreferGo: true}).LookupHost(context.Background(), name)
		fmt.Println(strings.Join(ips, "\n"))
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// A machine is a process with its own network and resolv.conf: a cell,
// or a container.
type machine struct {
	t   testing.TB
	pid int
}

func newMachine(t testing.TB, resolvConf string) machine {
	t.Helper()
	needs.Root(t)

	conf := filepath.Join(t.TempDir(), "resolv.conf")
	writeFile(t, conf, resolvConf)
	ready, done, err := os.Pipe()
	check(t, err)
	defer ready.Close()

	cmd := exec.Command("unshare", "--net", "--mount", "sh", "-c",
		"mount --bind "+conf+" /etc/resolv.conf && ip link set lo up && echo && exec sleep infinity >&-")
	cmd.Stdout = done
	cmd.Stderr = os.Stderr
	check(t, cmd.Start())
	done.Close()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})

	if _, err := ready.Read(make([]byte, 1)); err != nil {
		t.Fatal("can't make a network namespace")
	}
	return machine{t, cmd.Process.Pid}
}

// command returns a command that runs on the machine.
func (m machine) command(args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"-t", fmt.Sprint(m.pid), "-n", "-m", "--"}, args...)...)
}

// ip runs ip(8) for each of the lines.
func (m machine) ip(lines ...string) {
	m.t.Helper()
	for _, l := range lines {
		if out, err := m.command(append([]string{"ip"}, strings.Fields(l)...)...).CombinedOutput(); err != nil {
			m.t.Fatalf("ip %s: %v: %s", l, err, out)
		}
	}
}

// do calls fn in the network of the machine. Sockets and processes that it
// opens stay there.
func (m machine) do(fn func()) {
	m.t.Helper()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", m.pid))
		if err == nil {
			err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET)
			ns.Close()
		}
		if err == nil {
			fn()
		}
		done <- err
	}()
	check(m.t, <-done)
}

// addContainer connects a new machine with the cell, as cells/network does.
func (m machine) addContainer(a string) machine {
	m.t.Helper()
	c := newMachine(m.t, "nameserver 169.254.1.1\noptions ndots:0\n")
	link := "v" + strings.ReplaceAll(a, ".", "")
	m.ip(fmt.Sprintf("link add %s type veth peer name eth0 netns %d", link, c.pid),
		"addr add 169.254.1.1/32 dev "+link, "link set "+link+" up", "route add "+a+"/32 dev "+link)
	c.ip("addr add "+a+"/32 dev eth0", "link set eth0 up", "route add 169.254.1.1 dev eth0", "route add default via 169.254.1.1")
	return c
}

// start starts lattice-netd on the machine.
func (m machine) start(c control.Config) *control.Process {
	m.t.Helper()
	self, err := os.Executable()
	check(m.t, err)
	p := &control.Process{Program: self, Dir: m.t.TempDir(), Log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	m.do(func() { _, err = p.Apply(m.t.Context(), c) })
	check(m.t, err)
	m.t.Cleanup(func() { check(m.t, control.Stop(context.Background(), p.Dir)) })
	return p
}

// copyProgram makes another version of a program.
func copyProgram(t testing.TB, program string) string {
	t.Helper()
	version := filepath.Join(t.TempDir(), "lattice-netd")
	if out, err := exec.Command("cp", program, version).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	return version
}

// kill kills the process of a program.
func kill(t testing.TB, program string) {
	t.Helper()
	exes, err := filepath.Glob("/proc/[0-9]*/exe")
	check(t, err)

	for _, e := range exes {
		if path, err := os.Readlink(e); err == nil && path == program {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(e)))
			check(t, err)
			check(t, unix.Kill(pid, unix.SIGKILL))
			return
		}
	}
	t.Fatal("no process runs ", program)
}

func writeFile(t testing.TB, name, text string) {
	t.Helper()
	check(t, os.WriteFile(name, []byte(text), 0o644))
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually waits until ok returns true.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timeout: ", what)
		}
	}
}
