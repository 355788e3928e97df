package dns01

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"lattice/internal/backoff"
	"lattice/internal/lazy"
)

const (
	queryTimeout = 4 * time.Second
	maxAliases   = 8 // CNAME records in a row

	// After that, the CA is asked even if the record isn't seen, since it may see other name servers than we do.
	propagationTimeout = 2 * time.Minute
	propagationCheck   = 2 * time.Second
	blindTimeout       = 15 * time.Second // instead, if no name server even knows the zone
)

// aliasSyntax is for the target of a CNAME record. The owner of any domain with a route chooses the target, which is
// passed to a program.
var aliasSyntax = lazy.Regexp(`^(\w[-\w]*\.)+$`)

// A place is where a record goes. Both names end with a dot.
type place struct {
	name, zone string
	wait       time.Duration // for the name servers to have it, at most
}

// locate returns where the CA will look for the TXT record of a name. certmagic's own solver follows no CNAME, and asks
// only resolvers, which in a lab often have another view of the zone than the server that takes the updates.
func (c Config) locate(ctx context.Context, name string) (place, error) {
	name, err := c.followAliases(ctx, name)
	if !aliasSyntax().MatchString(name) {
		return place{}, fmt.Errorf("its CNAME record points to %.100q, which is not a host name", name)
	}

	for _, start := range dns.Split(name) {
		if err != nil {
			break
		}

		var found []dns.RR
		found, err = c.lookUp(ctx, name[start:], dns.TypeSOA)
		if len(found) > 0 {
			return place{name, name[start:], propagationTimeout}, nil
		}
	}

	if strings.HasPrefix(c.Provider, "exec:") { // the program gets the whole name, and finds the zone itself
		_, parent, _ := strings.Cut(name, ".")
		return place{name, cmp.Or(parent, "."), blindTimeout}, nil
	}
	err = cmp.Or(err, fmt.Errorf("no zone contains %s", name))
	return place{}, fmt.Errorf("%w: set --acme-dns-resolver to a name server that knows the public zone", err)
}

// followAliases returns the end of a chain of CNAME records. With an error, the result is the last name reached.
func (c Config) followAliases(ctx context.Context, name string) (string, error) {
	target := func(name string) (string, error) {
		found, err := c.lookUp(ctx, name, dns.TypeCNAME)
		if len(found) == 0 {
			return "", err
		}
		return dns.CanonicalName(found[0].(*dns.CNAME).Target), nil
	}

	for range maxAliases {
		next, err := target(name)
		if next == "" || next == "." {
			return name, err
		}

		// A wildcard, such as *.lab CNAME home.example.net, delegates nothing: our record will take precedence over it.
		_, parent, _ := strings.Cut(name, ".")
		if other, err := target("_" + strings.ToLower(rand.Text()) + "." + parent); other == next || err != nil {
			return name, err
		}
		name = next
	}

	return name, fmt.Errorf("the CNAME records of %s form a loop", name)
}

// lookUp returns the records of a name from the first server that knows about it.
func (c Config) lookUp(ctx context.Context, name string, kind uint16) (found []dns.RR, err error) {
	for _, server := range c.servers() {
		if found, err = ask(ctx, server, name, kind); err == nil {
			break
		}
	}
	return found, err
}

// servers returns the name server that takes the updates, if there is one, and then the resolvers.
func (c Config) servers() (all []string) {
	if server := c.updateServer(); server != "" {
		all = append(all, server)
	}
	if c.Resolver != "" {
		return append(all, withPort(c.Resolver))
	}

	own, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil || len(own.Servers) == 0 {
		return append(all, "127.0.0.1:53") // as the C library does
	}

	for _, server := range own.Servers {
		all = append(all, withPort(server))
	}
	return all
}

// await returns when all name servers of the zone that answer have the record, or after at.wait.
func (c Config) await(ctx context.Context, at place, value string) {
	ctx, cancel := context.WithTimeout(ctx, at.wait)
	defer cancel()

	servers := c.nameServers(ctx, at.zone)
	hasValue := func(rr dns.RR) bool { return strings.Join(rr.(*dns.TXT).Txt, "") == value }
	for backoff.Sleep(ctx, propagationCheck) {
		have, lack := false, false
		for _, server := range servers {
			if found, err := ask(ctx, server, at.name, dns.TypeTXT); slices.ContainsFunc(found, hasValue) {
				have = true
			} else if err == nil {
				lack = true
			}
		}

		if !have && !lack { // only the last resort, because a resolver remembers that a name is missing
			found, _ := c.lookUp(ctx, at.name, dns.TypeTXT)
			have = slices.ContainsFunc(found, hasValue)
		}
		if have && !lack {
			return
		}
	}
}

// nameServers returns the IPv4 addresses of a zone's name servers, as far as they can be found.
func (c Config) nameServers(ctx context.Context, zone string) (all []string) {
	servers, _ := c.lookUp(ctx, zone, dns.TypeNS)
	for _, ns := range servers {
		if found, _ := c.lookUp(ctx, ns.(*dns.NS).Ns, dns.TypeA); len(found) > 0 {
			all = append(all, withPort(found[0].(*dns.A).A.String()))
		}
	}
	return all
}

// ask returns the records of exactly this name and type. A referral to other servers is an error.
func ask(ctx context.Context, server, name string, kind uint16) ([]dns.RR, error) {
	m := new(dns.Msg).SetQuestion(name, kind).SetEdns0(1232, false)
	reply, err := exchange(ctx, &dns.Client{Timeout: queryTimeout}, m, server)
	if err != nil || reply.Truncated {
		reply, err = exchange(ctx, &dns.Client{Net: "tcp", Timeout: queryTimeout}, m, server)
	}

	switch {
	case err != nil:
		return nil, fmt.Errorf("look up %s: %w", name, err)
	case reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError:
		return nil, fmt.Errorf("look up %s: %s answered %s", name, server, dns.RcodeToString[reply.Rcode])
	case !reply.Authoritative && !reply.RecursionAvailable && len(reply.Answer) == 0:
		return nil, fmt.Errorf("look up %s: %s doesn't have its zone", name, server)
	}

	return slices.DeleteFunc(reply.Answer, func(rr dns.RR) bool {
		return rr.Header().Rrtype != kind || !strings.EqualFold(rr.Header().Name, name)
	}), nil
}

// exchange is Client.ExchangeContext, but also ends when ctx is canceled.
func exchange(ctx context.Context, client *dns.Client, m *dns.Msg, server string) (*dns.Msg, error) {
	conn, err := client.DialContext(ctx, server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	reply, _, err := client.ExchangeWithConnContext(ctx, m, conn)
	return reply, err
}

func withPort(server string) string {
	if _, _, err := net.SplitHostPort(server); err == nil {
		return server
	}
	return net.JoinHostPort(strings.Trim(server, "[]"), "53")
}
