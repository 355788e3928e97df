package api

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// DNSTimeout limits how long CheckDNS waits.
const DNSTimeout = 3 * time.Second

// A CheckedHost is a route of an app, with the state of its host name.
type CheckedHost struct {
	app.RoutedHost
	Path string  `json:"path,omitempty"` // of the route; empty: all paths
	URL  string  `json:"url"`            // where clients reach the route
	DNS  HostDNS `json:"dns"`            // as the brain sees it

	RedirectsTo string `json:"redirects_to,omitempty"` // the host of the app's primary URL; empty if this one serves the app
}

// HostDNS says whether a host name resolves to the cluster.
type HostDNS struct {
	State      DNSState    `json:"state"`
	Addresses  []string    `json:"addresses"`         // that the name should resolve to
	ResolvesTo []string    `json:"resolves_to"`       // now
	Records    []DNSRecord `json:"records,omitempty"` // to create; empty if nothing needs to be done
}

// A DNSState is the result of looking up a host name.
type DNSState string

// States of host names.
const (
	DNSCorrect   DNSState = "correct"   // the name resolves to a router
	DNSElsewhere DNSState = "elsewhere" // the name resolves to other addresses, which is expected behind NAT or a proxy
	DNSMissing   DNSState = "missing"   // there is no record
	DNSLocal     DNSState = "local"     // the name ends in .localhost, and only works on the router's machine
	DNSUnknown   DNSState = "unknown"   // the lookup has failed or was skipped
)

// A DNSRecord points a host name at a router.
type DNSRecord struct {
	Name  string `json:"name"`  // may be a wildcard
	Type  string `json:"type"`  // A or AAAA
	Value string `json:"value"` // an IP address
}

// DNSRecords returns the records that make a host name resolve to the routers. One wildcard covers the cluster's domain.
func (i Info) DNSRecords(host string) (records []DNSRecord) {
	if strings.HasSuffix(host, "."+i.Domain) {
		host = "*." + i.Domain
	}
	for _, address := range i.RouterAddresses {
		kind := "A"
		if strings.Contains(address, ":") {
			kind = "AAAA"
		}
		records = append(records, DNSRecord{host, kind, address})
	}
	return records
}

// CheckDNS looks up a host name, which may be a wildcard, with this machine's resolver.
func CheckDNS(ctx context.Context, host string, cluster Info) HostDNS {
	if isLocalName(host) || ctx.Err() != nil {
		return NewHostDNS(host, cluster, nil, nil)
	}

	ctx, cancel := context.WithTimeout(ctx, DNSTimeout)
	defer cancel()

	name := strings.Replace(host, "*", "any", 1)
	if net.ParseIP(name) == nil {
		name += "." // so that the machine's search domains aren't tried
	}
	found, err := net.DefaultResolver.LookupHost(ctx, name)
	return NewHostDNS(host, cluster, found, err)
}

// NewHostDNS interprets the result of a lookup. found and err are both nil if there was no lookup.
func NewHostDNS(host string, cluster Info, found []string, err error) HostDNS {
	dns := HostDNS{State: DNSUnknown, Addresses: cluster.RouterAddresses, ResolvesTo: append([]string{}, found...)}
	failure, _ := errors.AsType[*net.DNSError](err)

	switch {
	case isLocalName(host):
		dns.State = DNSLocal
		return dns
	case slices.ContainsFunc(found, func(ip string) bool { return slices.Contains(dns.Addresses, ip) }):
		dns.State = DNSCorrect
		return dns
	case len(found) > 0:
		dns.State = DNSElsewhere
	case failure != nil && failure.IsNotFound:
		dns.State = DNSMissing
	}

	dns.Records = cluster.DNSRecords(host)
	return dns
}

func isLocalName(host string) bool { return strings.HasSuffix("."+host, ".localhost") }
