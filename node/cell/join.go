package cell

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/auth"
	"lattice/cells/network"
	"lattice/cluster"
	"lattice/internal/backoff"
	"lattice/internal/netstack"
	"lattice/node/config"
	"lattice/node/host/address"
)

// joinTimeout is how long a starting cell waits for a response of the brain.
const joinTimeout = 5 * time.Second

// join joins the cluster: with the certificate from an earlier run, or else
// with the join token.
func (c *Cell) join(ctx context.Context) (*auth.Credentials, error) {
	s, err := auth.OpenCredentials(CredentialsPath(c.cfg.Common))
	if err != nil {
		return nil, err
	}

	token := auth.Token{}
	ca := ""
	if c.cfg.Token != "" {
		if token, err = auth.ParseToken(string(c.cfg.Token)); err != nil {
			return nil, err
		}
		ca = hex.EncodeToString(token.CA[:])
	}

	why := s.UnusableReason(c.cfg.ID, ca)
	if why == "" {
		err := c.rejoin(ctx, s)
		if !errors.Is(err, app.ErrUnauthorized) || ca == "" {
			return s, err
		}
		why = err.Error()
		c.log.Warn("the brain rejected this cell's certificate, joining again with the token", "err", err)
	}

	if ca == "" {
		return nil, app.Unauthorized("%s: start it with --join and --token-file, with a token from `lattice cell token` on the brain", why)
	}
	return s, c.joinWithToken(ctx, s, auth.CredentialsFile{URL: "https://" + c.cfg.Join, CAHash: ca, Cell: c.cfg.ID}, token.Secret)
}

// rejoin gets the current membership from the brain, at the configured address or else the last known address. If the
// brain can't be reached, the stored membership is used.
func (c *Cell) rejoin(ctx context.Context, s *auth.Credentials) error {
	urls := []string{s.Get().URL}
	if c.cfg.Join != "" {
		urls = slices.Compact([]string{"https://" + c.cfg.Join, urls[0]})
	}

	switch err := c.findBrain(ctx, s, urls); {
	case errors.Is(err, app.ErrUnavailable):
		c.log.Warn("the brain can't be reached, using its last known state", "err", err)
		if errors.Is(err, api.ErrClock) {
			c.startNote = "The cell gets no instances yet, because it " + err.Error() + "."
		}
	case err != nil:
		return fmt.Errorf("join the cluster: %w", err)
	default:
		if h := s.Get().Holder; h.Slow && h.Address != c.cfg.Advertise { // gossip only finds twins that respond
			return cluster.TwinError{Name: c.cfg.ID, Address: h.Address}
		}
	}

	return nil
}

// yieldToTwin returns err, unless err says that another machine has this cell's ID. In that case, yieldToTwin ends the
// tunnel, whose key the other machine may have too, so that no connections arrive here, and returns an error with
// advice.
func yieldToTwin(ctx context.Context, cfg config.Common, err error) error {
	twin, ok := errors.AsType[cluster.TwinError](err)
	if !ok {
		return err
	}
	const advice = "one of the two machines is probably a copy of the other. If it's that one, run `lattice down` there. " +
		"If it's this one, `lattice down --delete-data` deletes its volumes and identity, so that it can join as a new cell"
	return errors.Join(app.Invalid("%v: %s", twin, advice), StopNetd(ctx, cfg))
}

// findBrain stores the first of urls at which the brain answers, with the current membership. If the brain
// rejects the cell's certificate, it is renewed if possible.
func (c *Cell) findBrain(ctx context.Context, s *auth.Credentials, urls []string) (err error) {
	for _, url := range urls {
		j := s.Get()
		j.URL = url
		failed := fetchMembership(ctx, c.cfg.Net, s, &j)
		if errors.Is(failed, app.ErrUnauthorized) {
			if failed = c.renewLate(ctx, s, url); failed == nil {
				failed = fetchMembership(ctx, c.cfg.Net, s, &j)
			}
		}

		switch {
		case failed == nil:
			found := func(now *auth.CredentialsFile) {
				now.URL = j.URL
				now.Brain = brainOf(j.Membership)
				now.Membership = j.Membership
			}
			if err := s.Update(found); err != nil { // a cell must also start on a full disk; applyMembership tries again
				c.log.Warn("can't save what the brain has said about the cluster", "err", err)
				s.UpdateInMemory(found)
			}
			return nil
		case !errors.Is(failed, app.ErrUnavailable) && !errors.Is(failed, api.ErrUntrusted):
			return failed
		case err == nil, errors.Is(failed, api.ErrClock), errors.Is(err, api.ErrUntrusted): // a stranger may have an old address
			err = failed
		}
	}

	return err
}

// joinWithToken joins with a join token. It retries while the brain can't be
// reached, but not while a clock is wrong: somebody has to be told.
func (c *Cell) joinWithToken(ctx context.Context, s *auth.Credentials, j auth.CredentialsFile, token auth.Secret) error {
	client, err := client.New(client.Config{URL: j.URL, Token: string(token), CAHash: j.CAHash, Timeout: joinTimeout, Net: c.cfg.Net})
	if err != nil {
		return err
	}
	defer client.Close()

	csr, key, err := auth.NewRequest(j.Cell)
	if err != nil {
		return err
	}

	for {
		reply, err := client.Join(ctx, api.JoinRequest{Cell: j.Cell, Version: c.version, CSR: string(csr)})
		switch {
		case err == nil:
			j.Certificate = reply.Certificate
			j.Key = string(key)
			j.Membership = reply.Membership
			j.Brain = brainOf(j.Membership)
			return s.Update(func(now *auth.CredentialsFile) { *now = j })
		case !errors.Is(err, app.ErrUnavailable), errors.Is(err, api.ErrClock):
			return fmt.Errorf("join the cluster: %w", err)
		}

		c.log.Warn("the brain can't be reached, retrying", "err", err)
		if !backoff.Sleep(ctx, time.Second+rand.N(time.Second)) {
			return ctx.Err()
		}
	}
}

// openGossip opens the cluster membership of a cell that has joined.
func (c *Cell) openGossip(s *auth.Credentials) (*cluster.Cluster, error) {
	j := s.Get()
	advertise := c.cfg.Advertise
	if c.cfg.FollowAddress { // the cell may have waited for its network
		advertise = address.Detect().String()
	}

	members, err := cluster.New(cluster.Config{
		Name:          c.cfg.ID,
		Net:           c.cfg.Net,
		Bind:          c.cfg.Gossip,
		ProbeInterval: c.cfg.ProbeInterval,
		Advertise:     advertise,
		PeersFile:     filepath.Join(c.cfg.DataDir, "peers.json"),
		Keys:          j.Keyring.Keys,
		Label:         j.Cluster,
		Meta:          Meta(c.cfg, c.version),
		Log:           c.log.With("part", "gossip"),
		Holder: func(ctx context.Context) string {
			now := s.Get()
			if fetchMembership(ctx, c.cfg.Net, s, &now) != nil {
				return "" // gossip reports the conflict again
			}
			return now.Holder.Address
		},
	})
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	if err := members.Join(ctx, c.seeds(j)); errors.Is(err, app.ErrExists) {
		return nil, errors.Join(err, members.Close())
	} else if err != nil {
		c.log.Warn("no other node can be reached yet, retrying", "err", err)
	}
	return members, nil
}

// Meta describes a cell to the other nodes.
func Meta(c config.CellConfig, version string) cluster.Meta {
	return cluster.Meta{
		Cell:             c.ID,
		Zone:             c.Zone,
		Labels:           c.Labels,
		Version:          version,
		Router:           c.Router != nil,
		AllowsPrivileged: c.AllowPrivileged,
		Platform:         c.Platform,
		PeerPort:         peerPort(c),
		Capacity:         app.Resources{MemoryMB: c.MemoryMB, DiskMB: c.DiskMB, Containers: c.MaxContainers, CPUMilli: 1000 * c.CPUs},
	}
}

// Joined reports whether this node is a cell that has joined a cluster and is still allowed there. If the brain can't
// be reached, the cell is assumed to be allowed. token can be empty; a cell hasn't joined the cluster of a token with
// another CA.
func Joined(ctx context.Context, c config.Common, token config.Secret) (bool, error) {
	s, err := auth.OpenCredentials(CredentialsPath(c))
	if err != nil {
		return false, err
	}
	j := s.Get()
	if t, err := auth.ParseToken(string(token)); j.URL == "" || (err == nil && hex.EncodeToString(t.CA[:]) != j.CAHash) {
		return false, nil
	}
	return !errors.Is(fetchMembership(ctx, c.Net, s, &j), app.ErrUnauthorized), nil
}

// fetchMembership sets j.Membership to what the brain at j.URL says now. If one of j.Brains answers instead, that
// becomes j.URL.
func fetchMembership(ctx context.Context, network netstack.Network, s *auth.Credentials, j *auth.CredentialsFile) error {
	brain, err := client.New(client.Config{
		URL:         j.URL,
		Brains:      j.Brains,
		CAHash:      j.CAHash,
		Certificate: s.Certificate,
		Timeout:     joinTimeout,
		Net:         network,
		Fence:       client.NewFence(j.Superseded, func([]string) {}), // the cell's own client saves them
	})
	if err != nil {
		return err
	}
	defer brain.Close()

	enough := errors.New("enough")
	err = brain.WatchMembership(ctx, j.Cell, func(m api.Membership) error {
		j.Membership = m
		return enough
	})
	if errors.Is(err, enough) {
		j.URL = brain.URL()
		return nil
	}
	return err
}

// AppPorts returns the first and last port at which routers on other nodes
// reach the instances of a cell.
func AppPorts() [2]int { return [2]int{network.DefaultFirstPort, network.DefaultLastPort} }
