package cell

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"slices"
	"time"

	"lattice/api"
	"lattice/auth"
	"lattice/cluster"
)

// findBrainRetry is the pause between attempts to reach a brain that has moved.
const findBrainRetry = 2 * time.Second

// applyAddresses tells the brain and the cell's own routes about each new address of this machine, until ctx is done.
func (c *Link) applyAddresses(ctx context.Context) error {
	for known := c.members.Host(); ; {
		changed := c.members.Changed()
		if now := c.members.Host(); now != known {
			known = now
			if brain, _ := c.client.RegistryEndpoint(); !net.ParseIP(brain.Hostname()).IsLoopback() {
				if err := c.client.Reconnect(c.client.URL()); err != nil {
					return err
				}
			}
			c.reportSoon()
			c.routes.InstancesChanged.Notify()
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// followBrain reconnects whenever gossip has a new address for the brain, until ctx is done. Any member can claim to be
// a brain, but only a real brain has a certificate of the cluster's CA.
func (c *Cell) followBrain(ctx context.Context) error {
	living := map[string]bool{}
	var failed, reached bool // by the last attempt at another address
	for {
		changed := c.members.Changed()
		j := c.credentials.Get()
		members := c.members.Members()

		urls := movedBrain(j, members)
		if len(urls) == 0 && !reached { // once is enough, because a cell's machine may have a proxy for the brain
			urls = pastFormerBrain(j.URL, members)
		}

		var retry <-chan time.Time
		if known := c.client.Addresses(); len(known) > 1 {
			if url := livingBrain(known, living, members); url != "" {
				c.log.Info("the brain that this cell used is gone, switching to another", "from", known[0], "to", url)
				if err := c.client.Reconnect(url); err != nil {
					c.log.Warn("a brain announces an invalid address", "err", err)
				}
			}
		} else if len(urls) > 0 {
			err := c.connectAt(ctx, urls)
			if err != nil && !failed && ctx.Err() == nil {
				c.log.Warn("can't reach the brain at its new address, retrying", "err", err)
			}
			failed = err != nil
			reached = err == nil
			retry = time.After(findBrainRetry)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-retry:
		}
	}
}

// livingBrain returns the URL of a brain to switch to if gossip has just lost the first known brain, or has only brains
// at unknown addresses. Otherwise the result is "". living has the URLs of the brains in gossip at the last call, and
// is updated.
func livingBrain(known []string, living map[string]bool, members []cluster.Member) (url string) {
	wasLiving := living[known[0]]
	clear(living)
	for _, m := range members {
		at := "https://" + m.Meta.API
		if m.Meta.API != "" {
			living[at] = true
			if url == "" || !slices.Contains(known, url) {
				url = at
			}
		}
	}
	if living[known[0]] || (!wasLiving && slices.Contains(known, url)) { // it may be a name, or the address of a proxy
		return ""
	}
	return url
}

// rememberBrains is client.Config.OnBrains. After a restart, the cell finds any of them.
func (c *Link) rememberBrains(urls []string) {
	j := c.credentials.Get()
	if len(urls) == 1 && len(j.Brains) == 0 {
		return
	}
	defer c.routes.Network.BrainMoved()

	all := slices.Sorted(slices.Values(urls))
	if slices.Equal(all, j.Brains) {
		return
	}

	remember := func(j *auth.CredentialsFile) {
		j.Brains = all
		if len(all) == 1 {
			j.URL = all[0]
			j.Brains = nil
		}
	}
	if err := c.credentials.Update(remember); err != nil {
		c.log.Warn("can't save the addresses of the brains, so after a restart this cell may need longer to find one", "err", err)
		c.credentials.UpdateInMemory(remember)
	}
}

// connectAt moves the cell's connections to the first of urls at which the brain answers, if the brain has moved.
func (c *Cell) connectAt(ctx context.Context, urls []string) error {
	before := c.credentials.Get()
	if err := c.findBrain(ctx, c.credentials, urls); err != nil {
		return err
	}

	now := c.credentials.Get()
	if now.URL == before.URL && now.Brain == before.Brain {
		return nil // gossip is out of date
	}

	c.log.Info("the brain has a new address", "addr", now.URL)
	defer c.routes.Network.BrainMoved()
	return c.client.Reconnect(now.URL)
}

// movedBrain returns where to look for the brain, or nil if the brain's gossip address hasn't changed since j.URL last
// worked. A URL with a name or another address than the brain's own, such as a proxy's, is kept if it still works.
func movedBrain(j auth.CredentialsFile, members []cluster.Member) (urls []string) {
	last := cmp.Or(j.Brain, brainOf(j.Membership))
	for _, m := range members {
		switch {
		case m.Meta.API == "":
		case m.Address == last:
			return nil
		default:
			urls = append(urls, "https://"+m.Meta.API)
		}
	}

	host, _, _ := net.SplitHostPort(last)
	if u, err := url.Parse(j.URL); len(urls) > 0 && err == nil && u.Hostname() != host {
		urls = slices.Insert(urls, 0, j.URL)
	}
	return urls
}

// pastFormerBrain returns saved and then the URLs of the brains, if gossip has a member at saved's host, but no brain.
// Otherwise the result is nil. That member is a former brain, and will never answer at saved.
func pastFormerBrain(saved string, members []cluster.Member) []string {
	u, err := url.Parse(saved)
	if err != nil {
		return nil
	}

	var brains []string
	hasMember := false
	for _, m := range members {
		host, _, _ := net.SplitHostPort(m.Address)
		isThere := host == u.Hostname()
		switch {
		case m.Meta.API == "":
			hasMember = hasMember || isThere
		case isThere:
			return nil
		default:
			brains = append(brains, "https://"+m.Meta.API)
		}
	}

	if !hasMember || len(brains) == 0 {
		return nil
	}
	return slices.Insert(brains, 0, saved)
}

// brainOf returns the gossip address of the brain, which lists itself first.
func brainOf(m api.Membership) string {
	if len(m.Gossip) == 0 {
		return ""
	}
	return m.Gossip[0]
}

// seeds returns where to join the gossip. If the brain wasn't found at the host of --join, it may be there later.
func (c *Cell) seeds(j auth.CredentialsFile) []string {
	host, _, err := net.SplitHostPort(c.cfg.Join)
	_, port, noBrain := net.SplitHostPort(brainOf(j.Membership))
	if err != nil || noBrain != nil || j.URL == "https://"+c.cfg.Join {
		return j.Gossip
	}
	return append(slices.Clone(j.Gossip), net.JoinHostPort(host, port))
}
