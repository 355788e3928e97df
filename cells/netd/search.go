package main

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	maxSearchDomains = 6               // as in older C libraries
	searchTimeout    = 2 * time.Second // an app that waits for another app's name must not hang while the host is offline
)

// searchNames returns the names that programs on the host would try after reply has said that the name in q doesn't
// exist. We try them for containers, rather than list the host's search domains in their resolv.conf, so that
// running containers follow changes, and names of apps always come first. ours is as for table.answer.
func (f *forwarder) searchNames(t *table, from netip.Addr, q, reply *dns.Msg, ours bool) (names []string) {
	name := q.Question[0].Name
	if reply == nil || reply.Rcode != dns.RcodeNameError || len(reply.Answer) > 0 || (ours && dns.CountLabel(name) != 1) ||
		dns.IsSubDomain("arpa.", name) {
		return nil
	}
	if _, chosen := t.ownServers(from); chosen || t.config.Containers[from] == "" || t.config.OwnSearch[from] {
		return nil
	}

	f.resolvers(t)
	f.mu.Lock()
	defer f.mu.Unlock()

	for _, domain := range f.domains {
		full := name + domain + "."
		if _, valid := dns.IsDomainName(full); valid && !t.isPrivate(strings.ToLower(name+domain)) {
			names = append(names, full)
		}
	}
	return names
}

// searchDomains returns the usable search domains of a resolv.conf, without dots at their ends.
func searchDomains(listed []string) (domains []string) {
	for _, domain := range listed {
		if domain = strings.Trim(domain, "."); domain != "" && len(domains) < maxSearchDomains {
			domains = append(domains, domain)
		}
	}
	return domains
}

// search answers q with an alias for the first of names that exists. The result is nil if no name exists, or the host's
// resolvers don't tell in time.
func (f *forwarder) search(t *table, from netip.Addr, q *dns.Msg, names []string) *dns.Msg {
	timeout := time.After(searchTimeout)
	for _, name := range names {
		longer := q.Copy()
		answered := make(chan *dns.Msg, 1)
		longer.Question[0].Name = name
		go func() { answered <- f.forward(t, from, longer) }() // counts against the asker's quota until it ends

		select {
		case <-timeout:
			return nil
		case reply := <-answered:
			if reply == nil || reply.Rcode != dns.RcodeSuccess {
				continue
			}
			alias := &dns.CNAME{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeCNAME, Class: dns.ClassINET, Ttl: ttl}, Target: name}
			reply.Question = q.Question
			reply.Answer = slices.Insert(reply.Answer, 0, dns.RR(alias))
			return reply
		}
	}

	return nil
}
