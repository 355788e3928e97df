package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"lattice/test/lab"

	"lattice/api/client"
	"lattice/app"
)

// lattice is `lattice up`, driven through the API in the same way as by ltc.
type lattice struct {
	*lab.Host
	binary string
	pid    int
	client *client.Client
	router *http.Client
}

func (l *lattice) up() (err error) {
	if l.pid, err = l.StartLattice(l.binary, "up"); err != nil {
		return err
	}
	if l.client, err = l.Client(); err != nil {
		return err
	}
	l.router = clientOf(l.Host, "127.0.0.1:80")
	_, err = l.start(-1) // unpacks the image
	return err
}

func (l *lattice) start(i int) (time.Duration, error) {
	ctx := context.Background()
	name := fmt.Sprintf("bench%d", i+1)
	began := time.Now()
	if _, err := l.client.CreateApp(ctx,
		app.App{Name: name, Spec: app.Spec{Image: "lattice/hello", MemoryMB: 64}, Scale: app.Scale{Instances: 1}}); err != nil {
		return 0, err
	}

	err := until200(l.router, "http://"+name+".lattice.localhost/index")
	took := time.Since(began)
	return took, errors.Join(err, l.remove(name))
}

func (l *lattice) remove(name string) error {
	ctx := context.Background()
	if err := l.client.RemoveApp(ctx, name, false); err != nil {
		return err
	}

	for {
		if _, err := l.client.App(ctx, name); errors.Is(err, app.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// settled is how long a process may take to release memory after a burst.
const settled = 12 * time.Second

// idle returns a field of the process's smaps_rollup in MB, once it has settled.
func (l *lattice) idle(field string) (float64, error) {
	time.Sleep(settled)
	return memory(l.pid, field)
}

// crowdFigures are measured with many containers.
type crowdFigures struct {
	oneAppMB   float64 // per container, with 100 instances of one app
	manyAppsMB float64 // the same with 20 apps of one instance
}

func (l *lattice) crowd() (f crowdFigures, err error) {
	f.manyAppsMB, err = l.perContainer(20, 1, func(string) error { return nil })
	if err != nil {
		return f, err
	}
	f.oneAppMB, err = l.perContainer(1, 100, func(name string) error { return l.Run(l.binary, "scale", name, "100") })
	return f, err
}

// A scaler is a lattice whose starts are from one instance of an app to 100 healthy instances.
type scaler struct{ *lattice }

func (l scaler) start(int) (time.Duration, error) {
	if err := l.Run(l.binary, "create", "many", "lattice/hello", "-m", "64M"); err != nil {
		return 0, err
	}
	began := time.Now()
	err := l.Run(l.binary, "scale", "many", "100")
	return time.Since(began), errors.Join(err, l.remove("many"))
}

// perContainer creates apps, lets scale add the instances, and returns the memory that a container adds in MB: the
// proportional set size of the shims, and the growth of our own anonymous memory. Pages of the executable come and go
// with whether the process is idle.
func (l *lattice) perContainer(apps, instances int, scale func(name string) error) (mb float64, err error) {
	before, err := l.idle("Anonymous:")
	if err != nil {
		return 0, err
	}

	for i := range apps {
		name := fmt.Sprint("many", i)
		if err := l.Run(l.binary, "create", name, "lattice/hello", "-m", "64M"); err != nil {
			return 0, err
		}
		defer func() { err = errors.Join(err, l.remove(name)) }()
		if err := scale(name); err != nil {
			return 0, err
		}
	}

	after, err := l.idle("Anonymous:")
	if err != nil {
		return 0, err
	}

	helpers, err := l.helpers()
	return (max(0, after-before) + helpers) / float64(apps*instances), err
}

// helpers adds up the shims of this installation.
func (l *lattice) helpers() (sum float64, err error) {
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, f := range files {
		b, _ := os.ReadFile(f)
		if s := string(b); strings.Contains(s, l.Data+"/") && strings.Contains(s, "-shim") {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(f)))
			mb, err := memory(pid, "Pss:")
			if err != nil {
				return 0, err
			}
			sum += mb
		}
	}

	return sum, err
}

// memory returns a figure of /proc/PID/smaps_rollup in MB.
func memory(pid int, field string) (float64, error) {
	f, err := os.Open(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		return 0, err
	}
	defer f.Close()

	for lines := bufio.NewScanner(f); lines.Scan(); {
		if fields := strings.Fields(lines.Text()); len(fields) == 3 && fields[0] == field {
			kb, err := strconv.ParseFloat(fields[1], 64)
			return kb / 1024, err
		}
	}
	return 0, fmt.Errorf("no %s in smaps_rollup of %d", field, pid)
}

// ctr is a separate containerd with its command line.
type ctr struct {
	*lab.Host
	bin string
}

const ctrImage = "docker.io/lattice/hello:latest"

func (c *ctr) up() (err error) {
	if err := lab.BuildContainerd(c.bin); err != nil {
		return err
	}

	// With the flags of containerd's releases.
	const shim = "containerd-shim-runc-v2"
	if err := lab.Run("env", "GOFLAGS=-trimpath -gcflags=all=-dwarf=false", "CGO_ENABLED=0", "go", "build", "-tags", "no_grpc",
		"-ldflags", "-s -w", "-o", filepath.Join(c.bin, shim), "github.com/containerd/containerd/v2/cmd/"+shim); err != nil {
		return err
	}

	archive := filepath.Join(c.bin, "hello.tar")
	if err := lab.Run("go", "run", "-trimpath", "./examples/hello/image", "-o", archive); err != nil {
		return err
	}

	helpers, err := filepath.Glob(filepath.Join(c.Data, "cell", "bin", "*", "runc"))
	if err != nil || len(helpers) != 1 {
		return fmt.Errorf("lattice's runc: found %v %w", helpers, err)
	}

	os.Setenv("PATH", c.bin+":"+filepath.Dir(helpers[0])+":"+os.Getenv("PATH"))
	if _, err := c.StartContainerd(c.bin); err != nil {
		return err
	}
	return c.ctr("images", "import", archive)
}

func (c *ctr) ctr(args ...string) error {
	return c.Ctr(c.bin, args...)
}

func (c *ctr) start(i int) (time.Duration, error) {
	port := strconv.Itoa(20000 + i)
	name := "bench" + port
	began := time.Now()
	if err := c.ctr("run", "-d", "--net-host", "--env", "PORT="+port, ctrImage, name); err != nil {
		return 0, err
	}

	client := clientOf(c.Host, "127.0.0.1:"+port)
	err := until200(client, "http://ctr/index")
	took := time.Since(began)
	client.CloseIdleConnections()
	return took, errors.Join(err, c.ctr("task", "kill", "-s", "SIGKILL", name), c.remove(name))
}

func (c *ctr) remove(name string) (err error) {
	for range 100 {
		if err = c.ctr("task", "rm", name); err == nil {
			return c.ctr("containers", "rm", name)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return err
}

// clientOf returns an HTTP client whose connections all go to addr on the host. One
// connection is kept, so that a poll costs next to nothing.
func clientOf(h *lab.Host, addr string) *http.Client {
	return &http.Client{
		Timeout: 5 * time.Second,
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) { return h.Dial(ctx, network, addr) },
		},
	}
}

// until200 sends a request every millisecond until the response is 200.
func until200(c *http.Client, url string) error {
	deadline := time.Now().Add(30 * time.Second)
	for {
		resp, err := c.Get(url)
		if err == nil {
			io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
			err = errors.New(resp.Status)
		}

		if time.Now().After(deadline) {
			return fmt.Errorf("%s: no 200 within 30 s: %w", url, err)
		}
		time.Sleep(time.Millisecond)
	}
}
