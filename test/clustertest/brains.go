package clustertest

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/auth"
	"lattice/internal/keyfile"
	"lattice/node/brain"
	"lattice/node/config"
	"lattice/store"
)

// NewThree starts three brains with a cell each, named local, second and third, and waits until all three vote. flags
// are added to the default flags of the first, from which the others inherit the cluster's settings.
func NewThree(t testing.TB, flags ...string) *Cluster {
	t.Helper()
	c := NewWithCell(t, flags...)
	c.AddBrainWithCell("second")
	c.AddBrainWithCell("third")
	c.WaitVoters(3)
	return c
}

// AddBrain starts a brain without a cell that joins the cluster. name must begin with "brain-". flags are added to the
// default flags of `lattice brain`.
func (c *Cluster) AddBrain(name string, flags ...string) *Node {
	c.t.Helper()
	n, fs := c.newBrain(name)
	config.AddBrainFlags(fs)

	cfg, err := config.Brain(n.parse(fs, n.portFlags(), c.joinFlags(n), flags), "")
	if err != nil {
		c.t.Fatal(err)
	}
	if err := (config.Names{Brain: name}).Save(n.DataDir); err != nil { // all machines have the same host name
		c.t.Fatal(err)
	}

	c.configure(n, &cfg.Common)
	n.Config = &cfg
	n.run = func(ctx context.Context, ready func()) error {
		return brain.Run(ctx, cfg, &netd{machine: n.machine}, nil, "test", c.output.logger(name), func(brain.Ready) { ready() })
	}
	n.Start()
	return n
}

// AddBrainWithCell is AddBrain for `lattice up`.
func (c *Cluster) AddBrainWithCell(id string, flags ...string) *Node {
	c.t.Helper()
	n, fs := c.newBrain(id)
	config.AddUpFlags(fs)

	cfg, err := config.Up(n.parse(fs, n.portFlags(), cellFlags(id), c.joinFlags(n), flags), "")
	if err != nil {
		c.t.Fatal(err)
	}

	c.configure(n, &cfg.Brain.Common, &cfg.Cell.Common)
	n.UpConfig = &cfg
	n.host = c.newHost(n.machine)
	n.run = func(ctx context.Context, ready func()) error {
		return brain.RunWithCell(ctx, cfg, n.host.open, nil, "test", c.output.logger(id), func(brain.Ready) { ready() })
	}
	n.Start()
	c.WaitAlive(id)
	return n
}

// AddCellToBrain restarts the brain of New as `lattice up`, with the cell "local". flags are added to the brain's
// previous flags.
func (c *Cluster) AddCellToBrain(flags ...string) {
	c.t.Helper()
	n := c.Brain
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	n.Stop()
	config.AddUpFlags(fs)
	parsing := fs.Parse(slices.Concat(n.flags, cellFlags("local"), n.replacePeerPort(flags)))
	cfg, err := config.Up(fs, "")
	if err = cmp.Or(parsing, err); err != nil {
		c.t.Fatal(err)
	}

	c.configure(n, &cfg.Brain.Common, &cfg.Cell.Common)
	n.Name = cfg.Cell.ID
	n.Config = nil
	n.host = c.newHost(n.machine)
	c.cfg = cfg.Brain
	n.run = func(ctx context.Context, ready func()) error {
		return brain.RunWithCell(ctx, cfg, n.host.open, nil, "test", c.output.logger("brain"), func(brain.Ready) { ready() })
	}
	n.Start()
	c.WaitAlive(n.Name)
}

func (c *Cluster) newBrain(name string) (*Node, *pflag.FlagSet) {
	if c.network.virtual {
		c.t.Fatal("several brains need etcd, which only runs in real time")
	}
	n := &Node{t: c.t, Name: name, machine: c.network.add()}
	c.nodes = append(c.nodes, n)
	return n, pflag.NewFlagSet("", pflag.ContinueOnError)
}

// joinFlags returns the flags with which a brain joins.
func (c *Cluster) joinFlags(n *Node) []string {
	c.t.Helper()
	leader := c.Leader()
	token, err := c.CreateJoinToken(c.t.Context(), api.JoinTokenRequest{Brain: true})
	if err != nil {
		c.t.Fatal(err)
	}
	return []string{"--join", leader.API, "--token", token.Token}
}

// portFlags chooses the ports of a brain.
func (n *Node) portFlags() []string {
	m := n.machine
	n.API = m.freeAddr()
	n.SSH = m.freeAddr()
	m.net.mu.Lock()
	m.brain = n
	m.net.mu.Unlock()

	// etcd is a process of its own, so only a relay can cut its connections.
	peer := Port(n.t)
	behindRelay := netip.AddrPortFrom(m.ip.Next(), uint16(peer)).String()
	go n.relayPeers(Listen(n.t, m.addr(peer)), behindRelay)
	return append(n.routerFlags(), "--api", n.API, "--ssh", n.SSH, "--peer", behindRelay)
}

// BrainNodes returns the nodes that were started as brains, in that order.
func (c *Cluster) BrainNodes() []*Node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *Node) bool { return n.API == "" })
}

// Leader waits until a brain that is neither stopped nor cut off leads, and returns that brain.
func (c *Cluster) Leader() (leader *Node) {
	c.t.Helper()
	c.Wait("a brain leads", func() bool {
		for _, b := range read(c, c.Brains) {
			for _, n := range c.BrainNodes() {
				if b.Role == app.BrainLeader && b.API == n.API && !n.machine.IsCut() {
					leader = n
				}
			}
		}
		return leader != nil
	})
	return leader
}

// WaitServing waits until the client reaches a leader. One of several brains has started before its term has, and on a busy machine
// the term can take longer than a request waits.
func (c *Cluster) WaitServing() {
	c.t.Helper()
	c.Wait("a leader serves", func() bool {
		_, err := c.Apps(c.t.Context())
		return err == nil
	})
}

// Standbys returns BrainNodes without Leader.
func (c *Cluster) Standbys() []*Node {
	c.t.Helper()
	leader := c.Leader()
	return slices.DeleteFunc(c.BrainNodes(), func(n *Node) bool { return n == leader })
}

// WaitVoters waits until exactly n brains vote, and all voters are healthy.
func (c *Cluster) WaitVoters(n int) {
	c.t.Helper()
	c.Wait(strconv.Itoa(n)+" healthy brains vote", func() bool {
		voters := slices.DeleteFunc(read(c, c.Brains), func(b app.Brain) bool { return b.Role == app.BrainLearner })
		return len(voters) == n && !slices.ContainsFunc(voters, func(b app.Brain) bool { return !b.Healthy })
	})
}

// ClientOf returns an admin's client that only uses the given brain, even if that brain is cut off.
func (c *Cluster) ClientOf(n *Node) *client.Client {
	c.t.Helper()
	return c.newClient(client.Config{URL: "https://" + n.API, Token: c.Ready.Token})
}

// FailAfterWrite makes the next write to the store report an error after succeeding, which ends the leader's term.
func (c *Cluster) FailAfterWrite() { c.failWrite.Store(true) }

func (c *Cluster) afterCommit() error {
	if c.failWrite.Swap(false) {
		return errors.New("request timed out")
	}
	return nil
}

// relayPeers passes the connections of other brains' etcd on to addr, until ln is closed.
func (n *Node) relayPeers(ln net.Listener, addr string) {
	var settings *tls.Config
	for {
		in, err := ln.Accept()
		if err != nil {
			return
		}
		if settings == nil {
			if settings, err = n.relayTLS(); err != nil { // the brain hasn't joined yet
				in.Close()
				continue
			}
		}
		go n.relayPeer(in, addr, settings)
	}
}

func (n *Node) relayTLS() (*tls.Config, error) {
	key, err := keyfile.Read(filepath.Join(n.machine.dataDir(), "brain", store.KeyFile))
	if err != nil {
		return nil, err
	}
	relay, err := auth.NewPeer(key, "relay")
	if err != nil {
		return nil, err
	}
	return relay.TLSConfig()
}

// waitWhileCut holds a connection of etcd back for up to a second. If it failed at once, etcd's retries would keep a CPU busy.
func (m *machine) waitWhileCut() {
	for end := time.Now().Add(time.Second); m.IsCut() && time.Now().Before(end); {
		time.Sleep(50 * time.Millisecond)
	}
}

// relayPeer decrypts the connection, because only the certificate identifies the calling machine.
func (n *Node) relayPeer(raw net.Conn, addr string, settings *tls.Config) {
	defer raw.Close()
	n.machine.waitWhileCut()
	n.machine.CloseWhenCut(raw)
	member, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer member.Close()

	in := tls.Server(raw, settings)
	if in.Handshake() != nil {
		return
	}
	sender := in.ConnectionState().PeerCertificates[0].Subject.CommonName
	if from := n.machine.net.find(func(m *machine) bool { return m.brain != nil && m.brain.Name == sender }); from != nil {
		from.waitWhileCut()
		from.CloseWhenCut(member)
	}

	out := tls.Client(member, settings)
	go func() {
		_, _ = io.Copy(out, in)
		out.Close()
	}()
	_, _ = io.Copy(in, out)
}
