package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"lattice/app"
)

// Names of what is compared.
const (
	bare         = "two namespaces, joined by a cable"
	dockerBridge = "Docker's bridge"
	sameCell     = "apps on one cell"
	twoCells     = "apps on two cells"
)

// A lab is network namespaces with what runs there.
type lab struct {
	dir, agent string
	hosts      []string       // namespaces
	ends       []func() error // in reverse order
}

// newLab joins host a with each of the others by a cable.
func newLab(dir, agent string) (*lab, error) {
	l := &lab{dir: dir, agent: agent}
	var errs []error
	for i, name := range []string{"a", "b", "c", "docker"} {
		ns := l.ns(name)
		if err := command("ip", "netns", "add", ns); err != nil {
			return l, err
		}
		l.hosts = append(l.hosts, ns)
		errs = append(errs, os.Mkdir(filepath.Join(dir, name), 0o755), command("ip", "-n", ns, "link", "set", "lo", "up"))
		if i == 0 {
			continue
		}
		near, far := fmt.Sprintf("10.99.%d.1/24", i), fmt.Sprintf("10.99.%d.2/24", i)
		errs = append(errs,
			command("ip", "-n", l.ns("a"), "link", "add", "to-"+name, "type", "veth", "peer", "name", "eth0", "netns", ns),
			command("ip", "-n", l.ns("a"), "addr", "add", near, "dev", "to-"+name), command("ip", "-n", l.ns("a"), "link", "set", "to-"+name, "up"),
			command("ip", "-n", ns, "addr", "add", far, "dev", "eth0"), command("ip", "-n", ns, "link", "set", "eth0", "up"),
			command("ip", "-n", ns, "route", "add", "default", "via", strings.TrimSuffix(near, "/24")),
		)
	}
	errs = append(errs, command("ip", "-n", l.ns("a"), "route", "add", "default", "via", "10.99.1.2"))
	return l, errors.Join(errs...)
}

func (l *lab) ns(name string) string { return fmt.Sprintf("latbench-%d-%s", os.Getpid(), name) }

// close ends everything that runs and removes the namespaces.
func (l *lab) close() {
	for i := len(l.ends) - 1; i >= 0; i-- {
		if err := l.ends[i](); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
	for _, ns := range l.hosts {
		if err := command("ip", "netns", "del", ns); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
}

// on returns a command in the network of a host.
func (l *lab) on(host, name string, args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{"--net=/run/netns/" + l.ns(host), name}, args...)...)
	dir := filepath.Join(l.dir, host)
	cmd.Env = append(os.Environ(), "LATTICE_DATA_DIR="+filepath.Join(dir, "data"), "LATTICE_CLI_HOME="+filepath.Join(dir, "home"), "LATTICE_CELL_ID="+host, "NO_COLOR=1")
	return cmd
}

// start starts a command that runs until close, which calls end first. It
// returns when the output contains ready.
func (l *lab) start(cmd *exec.Cmd, ready string, end func() error) error {
	path := filepath.Join(l.dir, fmt.Sprintf("output%d", len(l.ends)))
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	cmd.Stdout, cmd.Stderr = f, f
	if err := cmd.Start(); err != nil {
		return err
	}
	l.ends = append(l.ends, func() error {
		err := end()
		cmd.Wait() // it was killed, or says why it failed
		return err
	})
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		text, err := os.ReadFile(path)
		if err != nil || strings.Contains(string(text), ready) {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s isn't ready within a minute: %s", cmd, text)
		}
	}
}

func run(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

func (l *lab) startBare() ([]client, error) {
	server := l.on("c", l.agent, "serve")
	err := l.start(server, "", func() error { return server.Process.Kill() })
	return []client{{bare, func(args ...string) *exec.Cmd { return l.on("a", l.agent, args...) }, []string{"10.99.2.2"}}}, err
}

// startDocker starts a daemon of its own with two containers.
func (l *lab) startDocker() ([]client, error) {
	dir := filepath.Join(l.dir, "docker")
	docker := func(args ...string) *exec.Cmd {
		return l.on("docker", "/usr/bin/docker", append([]string{"-H", "unix://" + dir + "/socket"}, args...)...)
	}
	daemon := l.on("docker", "/usr/sbin/dockerd", "-H", "unix://"+dir+"/socket", "--data-root", dir+"/data", "--exec-root", dir+"/exec", "--pidfile", dir+"/pid", "--storage-driver", "vfs")
	if err := l.start(daemon, "API listen on", func() error {
		_, err := run(docker("rm", "-f", "server", "client"))
		return errors.Join(err, daemon.Process.Signal(os.Interrupt))
	}); err != nil {
		return nil, err
	}
	archive := filepath.Join(dir, "image.tar")
	if err := command("tar", "-C", filepath.Dir(l.agent), "-cf", archive, filepath.Base(l.agent)); err != nil {
		return nil, err
	}
	if _, err := run(docker("import", archive, "agent")); err != nil {
		return nil, err
	}
	for _, name := range []string{"server", "client"} {
		if _, err := run(docker("run", "-d", "--name", name, "agent", "/agent", "serve")); err != nil {
			return nil, err
		}
	}
	ip, err := run(docker("inspect", "-f", "{{.NetworkSettings.IPAddress}}", "server"))
	return []client{{dockerBridge, func(args ...string) *exec.Cmd {
		return docker(append([]string{"exec", "client", "/agent"}, args...)...)
	}, []string{ip}}}, err
}

// startLattice starts two cells: one with a server and a client, one with another
// client.
func (l *lab) startLattice() ([]client, error) {
	lattice := func(args ...string) *exec.Cmd { return l.on("a", "bin/lattice", args...) }
	down := func(host string) func() error {
		return func() error { return l.on(host, "bin/lattice", "down", "--delete-data").Run() }
	}
	if err := l.start(lattice("up", "--zone", "a", "--advertise", "10.99.1.1"), "is ready", down("a")); err != nil {
		return nil, err
	}
	token, err := run(lattice("token", "--quiet"))
	if err != nil {
		return nil, err
	}
	file := filepath.Join(l.dir, "token")
	if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
		return nil, err
	}
	if err := l.start(l.on("b", "bin/lattice", "cell", "--join", "10.99.1.1", "--token-file", file, "--zone", "b", "--advertise", "10.99.1.2"), "is ready", down("b")); err != nil {
		return nil, err
	}
	for name, zone := range map[string]string{"server": "a", "client": "a", "far": "b"} {
		if _, err := run(lattice("create", name, "lattice/hello", "--no-routes", "--user", "root", "--zone", zone)); err != nil {
			return nil, err
		}
		if _, err := run(lattice("cp", l.agent, name+":/agent")); err != nil {
			return nil, err
		}
	}
	server := lattice("exec", "--no-tty", "server", "--", "/agent", "serve")
	if err := l.start(server, "", func() error { return server.Process.Kill() }); err != nil {
		return nil, err
	}
	text, err := run(lattice("status", "server", "--output", "json"))
	if err != nil {
		return nil, err
	}
	var status app.Status
	if err := json.Unmarshal([]byte(text), &status); err != nil {
		return nil, err
	}
	targets := []string{"server", status.Instances[0].IP}
	on := func(name string) func(args ...string) *exec.Cmd {
		return func(args ...string) *exec.Cmd {
			return lattice(append([]string{"exec", "--no-tty", name, "--", "/agent"}, args...)...)
		}
	}
	return []client{{sameCell, on("client"), targets}, {twoCells, on("far"), targets}}, nil
}
