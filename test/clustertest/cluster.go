// Package clustertest runs a cluster inside a test: real brains and real cells,
// which talk to each other over a network in memory, in virtual time. Only the
// containers are not real; see package fakehost. Tests need neither root nor
// containers, and can stop nodes, power off machines and cut their network.
// Outside of Virtual, a cluster runs on loopback in real time.
//
// Begin with Virtual, New, NewThree, Cluster.AddCell and Program.
package clustertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/spf13/pflag"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cells/volumes"
	"lattice/internal/netstack"
	"lattice/node/brain"
	"lattice/node/cell"
	"lattice/node/config"
	"lattice/node/replica/backup"
	"lattice/test/fakehost"
)

// Image is an image in the cluster's registry. The image's containers run the Program that the first argument names:
// serve, unless the app has a command.
const Image = "cluster/test"

const domain = "lattice.test"

// stateTimeout is how long Wait waits, and how long a node may take to start or stop. It only
// matters when a test fails.
const stateTimeout = time.Minute

// probeInterval is longer than usual, so that a busy machine doesn't make nodes suspect.
const probeInterval = 2 * time.Second

// A Cluster is a brain with its cells. The embedded client is an admin's.
type Cluster struct {
	*client.Client
	Brain *Node // the first brain
	Ready brain.Ready

	t         testing.TB
	output    *testOutput // ends after the nodes
	cfg       config.BrainConfig
	network   *network
	imagePort int // that Image exposes
	nodes     []*Node
	programs  fakehost.Programs
	failWrite atomic.Bool // see FailAfterWrite
}

// New starts a brain. flags are added to the default flags of `lattice brain`.
func New(t testing.TB, flags ...string) *Cluster {
	t.Helper()
	c, fs := newCluster(t)
	config.AddBrainFlags(fs)

	var err error
	if c.cfg, err = config.Brain(c.Brain.parse(fs, c.brainFlags(), flags), ""); err != nil {
		t.Fatal(err)
	}

	c.Brain.Name = "brain-first"
	c.Brain.Config = &c.cfg
	c.configure(c.Brain, &c.cfg.Common)
	if err := (config.Names{Brain: c.Brain.Name}).Save(c.Brain.DataDir); err != nil {
		t.Fatal(err)
	}

	c.startBrain(func(ctx context.Context, ready func(brain.Ready)) error {
		return brain.Run(ctx, c.cfg, &netd{machine: c.Brain.machine}, nil, "test", c.output.logger("brain"), ready)
	})
	return c
}

// NewWithCell starts a brain and the cell "local" in the same process. flags are added to the default flags of `lattice
// up`.
func NewWithCell(t testing.TB, flags ...string) *Cluster {
	t.Helper()
	return NewWithCellOn(t, func(string) {}, flags...)
}

// NewWithCellOn is NewWithCell for a data directory that prepare makes first.
func NewWithCellOn(t testing.TB, prepare func(dataDir string), flags ...string) *Cluster {
	t.Helper()
	c, fs := newCluster(t)
	prepare(c.Brain.machine.dataDir())
	config.AddUpFlags(fs)

	cfg, err := config.Up(c.Brain.parse(fs, c.brainFlags(), cellFlags("local"), flags), "")
	if err != nil {
		t.Fatal(err)
	}

	c.configure(c.Brain, &cfg.Brain.Common, &cfg.Cell.Common)
	c.cfg = cfg.Brain
	c.Brain.Name = cfg.Cell.ID
	c.Brain.host = c.newHost(c.Brain.machine)
	c.startBrain(func(ctx context.Context, ready func(brain.Ready)) error {
		return brain.RunWithCell(ctx, cfg, c.Brain.host.open, nil, "test", c.output.logger("brain"), ready)
	})
	return c
}

// newCluster returns a cluster with the machine of its brain.
func newCluster(t testing.TB) (*Cluster, *pflag.FlagSet) {
	t.Helper()
	c := &Cluster{t: t, output: newTestOutput(t), network: newNetwork(t), imagePort: Port(t)}
	t.TempDir() // removed after the nodes have stopped
	t.Cleanup(c.stop)
	c.Brain = &Node{t: t, machine: c.network.add()}
	c.nodes = []*Node{c.Brain}
	return c, pflag.NewFlagSet("", pflag.ContinueOnError)
}

func (c *Cluster) startBrain(run func(ctx context.Context, ready func(brain.Ready)) error) {
	c.t.Helper()
	c.Brain.run = func(ctx context.Context, ready func()) error {
		return run(ctx, func(r brain.Ready) { c.Ready = r; ready() })
	}
	c.Brain.Start()
	c.Client = c.ClientWithToken(c.Ready.Token)
	if err := c.PushImage(Image, c.Ready.Token); err != nil {
		c.t.Fatal(err)
	}
}

func (c *Cluster) brainFlags() []string {
	return append(c.Brain.portFlags(), "--network", c.network.prefix+".128.0/17", "--domain", domain)
}

// routerFlags chooses the ports of the node's router.
func (n *Node) routerFlags() []string {
	m := n.machine
	n.HTTP = m.freeAddr()
	n.HTTPS = m.freeAddr()
	return []string{"--http", n.HTTP, "--https", n.HTTPS}
}

func cellFlags(id string) []string {
	return []string{"--cell-id", id, "--memory-mb", "4096", "--disk-mb", "4096", "--cpus", "4", "--layers", "off"}
}

// stop stops all nodes.
func (c *Cluster) stop() {
	var stopping sync.WaitGroup
	for _, n := range c.nodes {
		stopping.Go(func() {
			if n.stop != nil {
				n.stop()
			}
			if n.host != nil {
				n.host.PowerOff()
				if err := volumes.UnmountImages(filepath.Join(n.DataDir, "cell", "volumes")); err != nil {
					c.t.Error(err)
				}
			}
		})
	}
	stopping.Wait()
}

// parse parses flags, along with the flags that each node needs.
func (n *Node) parse(fs *pflag.FlagSet, flags ...[]string) *pflag.FlagSet {
	n.t.Helper()
	m := n.machine
	n.DataDir = m.dataDir()
	all := slices.Concat(flags...)
	n.hurries = slices.Contains(all, WithShortIntervals)
	all = slices.DeleteFunc(all, func(flag string) bool { return flag == WithShortIntervals })
	all = append(n.replacePeerPort(all), "--data-dir", n.DataDir, "--state-dir", filepath.Join(m.dir, "state"),
		"--advertise", m.ip.String(), "--gossip", m.freeAddr(), "--image-disk", "100")
	n.flags = all
	if err := fs.Parse(all); err != nil {
		n.t.Fatal(err)
	}
	return fs
}

// testOutput is the output of a test. Anything that the nodes' last goroutines log after the test has ended is dropped,
// because package testing would panic.
type testOutput struct {
	t     testing.TB
	mu    sync.Mutex // held while writing
	ended bool
}

func newTestOutput(t testing.TB) *testOutput {
	o := &testOutput{t: t}
	t.Cleanup(func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.ended = true
	})
	return o
}

func (o *testOutput) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ended {
		return len(p), nil
	}
	return o.t.Output().Write(p)
}

func (o *testOutput) logger(node string) *slog.Logger {
	return slog.New(slog.NewTextHandler(o, nil)).With("node", node)
}

// Backup returns a backup of the brain.
func (c *Cluster) Backup() []byte {
	c.t.Helper()
	var b bytes.Buffer
	if _, err := backup.Write(c.t.Context(), c.cfg, "test", true, &b); err != nil {
		c.t.Fatal(err)
	}
	return b.Bytes()
}

// Restore replaces the brain, which must be stopped, by a backup.
func (c *Cluster) Restore(saved []byte) {
	c.t.Helper()
	if _, err := backup.Restore(c.cfg.Common, bytes.NewReader(saved), true); err != nil {
		c.t.Fatal(err)
	}
}

// Expedite turns off the delays between the brain's API and the cells. Tests in virtual time need that if a child process
// waits for data from there, because the clock stands still while the process runs.
func (c *Cluster) Expedite() { c.network.Expedite(netip.MustParseAddrPort(c.Brain.API)) }

// Passphrase is the passphrase that SetPassphrase sets.
const Passphrase = "correct horse battery staple"

// SetPassphrase makes backups of volumes possible.
func (c *Cluster) SetPassphrase() {
	c.t.Helper()
	c.Expedite() // for restic
	if err := c.SetBackupPassphrase(c.t.Context(), Passphrase); err != nil {
		c.t.Fatal(err)
	}
}

// ClientWithToken returns a client of the API, which switches between the brains. The client is closed when the test
// ends.
func (c *Cluster) ClientWithToken(token string) *client.Client {
	c.t.Helper()
	cfg := client.Config{URL: c.Ready.API, Token: token, OnBrains: func([]string) {}}
	for _, n := range c.BrainNodes()[1:] {
		cfg.Brains = append(cfg.Brains, "https://"+n.API)
	}
	return c.newClient(cfg)
}

// ClientOn returns an admin's client that runs on a node's machine, and so is cut off with that.
func (c *Cluster) ClientOn(n *Node) *client.Client {
	c.t.Helper()
	return c.newClient(client.Config{URL: c.Ready.API, Token: c.Ready.Token, Net: netstack.Network{Stack: n.machine}})
}

func (c *Cluster) newClient(cfg client.Config) *client.Client {
	c.t.Helper()
	cfg.CA = c.Ready.CA
	if cfg.Net.Stack == nil {
		cfg.Net = Net(c.t)
	}
	cl, err := client.New(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(cl.Close)
	return cl
}

// PushImage pushes an image that is like Image to the cluster's registry.
func (c *Cluster) PushImage(image, token string) error {
	base, via := c.RegistryEndpoint()
	to, err := name.ParseReference(base.Host + "/" + strings.TrimPrefix(image, app.ClusterImagePrefix))
	if err != nil {
		return err
	}

	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		Author: image, // so that images with other names have other digests
		OS:     "linux",
		Config: v1.Config{Cmd: []string{"serve"}, ExposedPorts: map[string]struct{}{fmt.Sprintf("%d/tcp", c.imagePort): {}}},
	})
	if err != nil {
		return err
	}
	return remote.Write(to, img, remote.WithTransport(via), remote.WithAuth(&authn.Basic{Username: "test", Password: token}))
}

// Program makes a program available in all containers.
func (c *Cluster) Program(name string, p Program) { c.programs.Add(name, p) }

// AddCell starts a cell that joins the cluster. flags are added to the default flags of
// `lattice cell`, such as --router.
func (c *Cluster) AddCell(id string, flags ...string) *Node {
	c.t.Helper()
	return c.AddCellOn("linux/amd64", id, flags...)
}

// AddCellOn is AddCell for a machine of a platform, such as linux/arm64. If platform is empty, the cell reports no
// platform.
func (c *Cluster) AddCellOn(platform, id string, flags ...string) *Node {
	c.t.Helper()
	token, err := c.CreateJoinToken(c.t.Context(), api.JoinTokenRequest{Uses: 10}) // a cell joins again if the response is late
	if err != nil {
		c.t.Fatal(err)
	}

	m := c.network.add()
	leader := c.Leader()
	n := &Node{t: c.t, Name: id, machine: m, host: c.newHost(m)}
	if slices.Contains(flags, "--router") {
		flags = append(flags, n.routerFlags()...)
	}

	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddCellFlags(fs)
	join := []string{"--join", leader.API, "--token", token.Token}
	cfg, err := config.Cell(n.parse(fs, cellFlags(id), join, flags), "")
	if err != nil {
		c.t.Fatal(err)
	}

	cfg.Platform = platform
	n.host.Platform = platform
	c.configure(n, &cfg.Common)
	n.run = func(ctx context.Context, ready func()) error {
		return cell.Run(ctx, cfg, n.host.open, nil, "test", c.output.logger(id), func(cell.Ready) { ready() })
	}
	c.nodes = append(c.nodes, n)
	n.Start()
	c.WaitAlive(id)
	return n
}

// SetTunnels says whether the tunnels between machines work. At first the tunnels are down, as if a firewall closed
// their port, and routers use host ports.
func (c *Cluster) SetTunnels(work bool) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.network.tunnels = work
}

// Containers returns the number of containers on a cell's machine.
func (n *Node) Containers() int {
	all, _ := n.host.List(context.Background()) // never fails
	return len(all)
}

// Wait waits until the condition is true.
func (c *Cluster) Wait(what string, condition func() bool) {
	c.t.Helper()
	pause := 5 * time.Millisecond
	deadline := time.Now().Add(stateTimeout)
	for ; !condition(); time.Sleep(pause) {
		if time.Now().After(deadline) {
			c.t.Fatalf("after %v it is still not true that %s", stateTimeout, what)
		}
		pause = min(2*pause, 100*time.Millisecond)
	}
}

// read calls a method of the API until the brain responds.
func read[T any](c *Cluster, call func(context.Context) (T, error)) (v T) {
	c.t.Helper()
	c.Wait("the brain responds", func() bool {
		var err error
		if v, err = call(c.t.Context()); err != nil && !errors.Is(err, app.ErrUnavailable) {
			c.t.Fatal(err)
		}
		return err == nil
	})
	return v
}

// Cell returns the status of a cell, or the zero value for an unknown cell.
func (c *Cluster) Cell(id string) api.CellStatus {
	c.t.Helper()
	for _, x := range read(c, c.Cells) {
		if x.ID == id {
			return x
		}
	}
	return api.CellStatus{}
}

// WaitAlive waits until a cell is alive.
func (c *Cluster) WaitAlive(id string) {
	c.t.Helper()
	c.Wait(id+" is alive", func() bool { return c.Cell(id).State == app.CellAlive })
}

// Create creates an app that runs Image, and waits until all instances are healthy.
func (c *Cluster) Create(name string, instances int, spec app.Spec) {
	c.t.Helper()
	spec.Image = Image
	if _, err := c.CreateApp(c.t.Context(), app.App{Name: name, Spec: spec, Scale: app.Scale{Instances: instances}}); err != nil {
		c.t.Fatal(err)
	}
	c.WaitRunning(name, instances)
}

// Status returns the status of an app.
func (c *Cluster) Status(name string) app.Status {
	c.t.Helper()
	return read(c, func(ctx context.Context) (app.Status, error) { return c.App(ctx, name) })
}

// WaitRunning waits until exactly n instances of an app exist, all are healthy, and the brain's router has routes to
// each.
func (c *Cluster) WaitRunning(name string, n int) {
	c.t.Helper()
	c.Wait(fmt.Sprintf("%s has %d running instances", name, n), func() bool {
		now := c.Status(name).Instances
		routed := c.routedContainers(name)
		for _, in := range now {
			if in.State != app.Running || in.Stopping || !slices.Contains(routed, in.GUID) {
				return false
			}
		}
		return len(now) == n && len(routed) == n
	})
}

// routedContainers returns the GUIDs of the containers to which the brain's
// router sends the requests for an app.
func (c *Cluster) routedContainers(name string) []string {
	c.t.Helper()
	var all []string
	host := app.App{Name: name}.DefaultHost(0) + "." + domain
	for _, route := range read(c, c.Routes) {
		for _, b := range route.Backends {
			if route.Host == host && route.ExternalPort == 0 {
				all = append(all, b.Instance)
			}
		}
	}
	return all
}

// Get requests a path of an app from the brain's router.
func (c *Cluster) Get(name, path string) (status int, body string) {
	return c.Brain.Get(name, path)
}

// Get requests a path of an app from the node's router. The status is 0 if
// there was no response. header has names and values in turn.
func (n *Node) Get(name, path string, header ...string) (status int, body string) {
	req, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, "http://"+n.HTTP+path, nil)
	if err != nil {
		n.t.Fatal(err)
	}

	req.Host = name + "." + domain
	for field := range slices.Chunk(header, 2) {
		req.Header.Set(field[0], field[1])
	}
	resp, err := n.machine.net.client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}
