package main

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"lattice/app"
)

const (
	defaultResolvConf = "/etc/resolv.conf"
	maxServers        = 3 // as in the C library
	nextServerAfter   = time.Second
	forwardTimeout    = 4500 * time.Millisecond // clients ask again after 5 s
)

// A forwarder asks the host's resolvers, as programs on the host do.
type forwarder struct {
	quota quota

	mu      sync.Mutex // guards what follows
	file    os.FileInfo
	servers []upstream // of file
	domains []string   // the host's search domains
}

// forward returns the host's answer to a question, or nil if the asker has too many open questions, or the asker's
// project asks too often.
func (f *forwarder) forward(t *table, from netip.Addr, q *dns.Msg) *dns.Msg {
	who := t.quotaOwner(from)
	if !f.quota.take(who) {
		return nil
	}
	defer f.quota.release(who)

	if !f.quota.mayForward(who, time.Now()) {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), forwardTimeout)
	defer cancel()

	servers, chosen := t.ownServers(from)
	if !chosen {
		servers = f.resolvers(t)
	}
	if len(servers) == 0 {
		return new(dns.Msg).SetRcode(q, dns.RcodeRefused)
	}

	reply := ask(ctx, servers, q)
	if reply == nil {
		return new(dns.Msg).SetRcode(q, dns.RcodeServerFailure)
	}

	reply.Id = q.Id
	reply.Compress = true
	reply.Answer = slices.DeleteFunc(reply.Answer, func(r dns.RR) bool {
		switch r := r.(type) {
		case *dns.AAAA: // containers reach only IPv4 addresses, and not every program falls back to IPv4
			return true
		case *dns.A: // no name of the internet may lead into the cluster's network
			a, ok := netip.AddrFromSlice(r.A)
			a = a.Unmap()
			return ok && (t.config.Range.Contains(a) || a == t.self)
		}
		return false
	})
	return reply
}

// An upstream is a server to which questions are forwarded.
type upstream struct {
	address  string   // with the port
	networks []string // by which it may be asked, in order: udp, tcp or both
}

// ownServers returns the servers that a container has chosen, limited to the servers that the container could query
// itself, since we query with the rights of the host. chosen is false if the container uses the host's servers, which
// containers without egress can't.
func (t *table) ownServers(from netip.Addr) (servers []upstream, chosen bool) {
	name, project, _ := strings.Cut(t.config.Containers[from], ".")
	for _, text := range t.config.Servers[from] {
		ip, err := netip.ParseAddr(text)
		if err != nil {
			continue
		}
		if ip.IsLoopback() { // the container's, not ours
			ip = from
		}

		to := netip.AddrPortFrom(ip, 53)
		networks := slices.DeleteFunc([]string{"udp", "tcp"}, func(network string) bool {
			return ip != from && !t.mayAsk(from, app.JoinName(name, project), network, to)
		})
		if len(networks) > 0 {
			servers = append(servers, upstream{to.String(), networks})
		}
	}

	return servers, len(t.config.Servers[from]) > 0 || t.config.NoEgress[app.JoinName(name, project)] || t.isClosedFork(from, project)
}

// resolvers returns the addresses of the host's resolvers. The file is read again after being changed or replaced.
func (f *forwarder) resolvers(t *table) []upstream {
	path := t.config.ResolvConf
	if path == "" {
		path = defaultResolvConf
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	file, err := os.Stat(path)
	if err == nil && f.file != nil && os.SameFile(file, f.file) && file.ModTime().Equal(f.file.ModTime()) && file.Size() == f.file.Size() {
		return f.servers
	}

	f.file = file
	f.servers = nil
	f.domains = nil
	both := []string{"udp", "tcp"}

	if c, err := dns.ClientConfigFromFile(path); err == nil {
		f.domains = searchDomains(c.Search)
		for _, s := range c.Servers[:min(len(c.Servers), maxServers)] {
			if s != t.self.String() { // otherwise we would ask ourselves
				f.servers = append(f.servers, upstream{net.JoinHostPort(s, "53"), both})
			}
		}
	}
	if len(f.servers) == 0 {
		f.servers = []upstream{{"127.0.0.1:53", both}} // as the C library does
	}
	return f.servers
}

// ask asks the servers in turn, and again if there is no answer. Each has a moment before the next server is asked as
// well. The result is the first useful answer, or else any, or nil.
func ask(ctx context.Context, servers []upstream, q *dns.Msg) (reply *dns.Msg) {
	results := make(chan *dns.Msg, 2*len(servers)) // nil: no answer
	next := time.NewTimer(0)
	defer next.Stop()

	for asked, failed := 0, 0; failed < len(servers); {
		select {
		case <-next.C:
			if asked < cap(results) {
				server := servers[asked%len(servers)]
				go func() { results <- askServer(ctx, server, q) }()
				asked++
				next.Reset(nextServerAfter)
			}
		case r := <-results:
			if r != nil {
				reply = r
				if r.Rcode == dns.RcodeSuccess || r.Rcode == dns.RcodeNameError {
					return reply
				}
			}
			failed++
			if asked < len(servers) {
				next.Reset(0)
			}
		case <-ctx.Done():
			return reply
		}
	}

	return reply
}

// askServer asks a server, by TCP if the answer doesn't fit into a packet. The result is nil if there is no answer.
func askServer(ctx context.Context, server upstream, q *dns.Msg) *dns.Msg {
	q = q.Copy()
	q.Id = dns.Id()
	var reply *dns.Msg
	for _, network := range server.networks {
		c := dns.Client{Net: network, Timeout: forwardTimeout}
		r, _, err := c.ExchangeContext(ctx, q, server.address)
		if err != nil || !answers(r, q) {
			break
		}
		reply = r
		if !r.Truncated {
			break
		}
	}

	return reply
}

func answers(r, q *dns.Msg) bool {
	return r.Response && len(r.Question) == 1 &&
		strings.EqualFold(r.Question[0].Name, q.Question[0].Name) && r.Question[0].Qtype == q.Question[0].Qtype
}
