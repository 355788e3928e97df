package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"lattice/test/lab"

	"lattice/app"
)

// Names of what is compared.
const (
	bare         = "two namespaces, joined by a cable"
	dockerBridge = "Docker's bridge"
	sameCell     = "apps on one cell"
	twoCells     = "apps on two cells"
)

// A setup is the hosts of the benchmark.
type setup struct {
	*lab.Lab
	hosts map[string]*lab.Host
	agent string // path of the measuring program
}

// cable connects host a directly to another, so that the lab's switch isn't measured. The ends are 10.99.n.1 and 10.99.n.2.
func (l *setup) cable(to string, n int) error {
	a, b := l.hosts["a"].Namespace, l.hosts[to].Namespace
	return errors.Join(
		lab.IP(a, "link add to-"+to+" type veth peer name to-a netns "+b,
			fmt.Sprintf("addr add 10.99.%d.1/24 dev to-%s", n, to), "link set to-"+to+" up"),
		lab.IP(b, fmt.Sprintf("addr add 10.99.%d.2/24 dev to-a", n), "link set to-a up"),
	)
}

func run(cmd *exec.Cmd) (string, error) {
	out, err := lab.Output(cmd)
	return strings.TrimSpace(out), err
}

func (l *setup) startBare() ([]client, error) {
	_, err := l.hosts["c"].Start("", l.agent, "serve")
	return []client{{bare, func(args ...string) *exec.Cmd { return l.hosts["a"].Command(l.agent, args...) }, []string{"10.99.2.2"}}}, err
}

// startDocker starts a separate daemon with two containers.
func (l *setup) startDocker() ([]client, error) {
	dir := l.hosts["docker"].Data
	docker := func(args ...string) *exec.Cmd {
		return l.hosts["docker"].Command("/usr/bin/docker", append([]string{"-H", "unix://" + dir + "/socket"}, args...)...)
	}
	if _, err := l.hosts["docker"].Start("API listen on", "/usr/sbin/dockerd", "-H", "unix://"+dir+"/socket",
		"--data-root", dir+"/data", "--exec-root", dir+"/exec", "--pidfile", dir+"/pid", "--storage-driver", "vfs"); err != nil {
		return nil, err
	}

	l.Defer(func() error {
		_, err := run(docker("rm", "-f", "server", "client"))
		return err
	})

	archive := filepath.Join(dir, "image.tar")
	if err := lab.Run("tar", "-C", filepath.Dir(l.agent), "-cf", archive, filepath.Base(l.agent)); err != nil {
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
func (l *setup) startLattice() ([]client, error) {
	lattice := func(args ...string) *exec.Cmd { return l.hosts["a"].Command("bin/lattice", args...) }
	if _, err := l.hosts["a"].StartLattice("bin/lattice", "up", "--zone", "a", "--advertise", "10.99.1.1"); err != nil {
		return nil, err
	}

	token, err := run(lattice("token", "--quiet"))
	if err != nil {
		return nil, err
	}

	file := filepath.Join(l.Dir, "token")
	if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
		return nil, err
	}
	if _, err := l.hosts["b"].StartLattice("bin/lattice", "cell", "--join", "10.99.1.1", "--token-file", file,
		"--zone", "b", "--advertise", "10.99.1.2"); err != nil {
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

	if _, err := l.hosts["a"].Start("", "bin/lattice", "exec", "--no-tty", "server", "--", "/agent", "serve"); err != nil {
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
