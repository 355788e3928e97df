package config

import (
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
	"lattice/internal/lazy"
)

// Off is the address value that disables a listener.
const Off = "off"

// RouterConfig holds the settings of a router.
type RouterConfig struct {
	HTTP  string // "ip:port"; empty: port 80 if free and permitted, else 8080
	HTTPS string // "ip:port"; empty: port 443 or 8443, whichever is free; Off: disabled

	Certificates   []CertificateFile // take precedence over all others
	CertificateDir string            // an optional directory with more certificates
	ACMEURL        string            // of an ACME directory; empty: no ACME
	ACMEEmail      string
	ACMERoots      string // file with the CAs to trust for the ACME directory; defaults to the host's CAs

	ACMEDNS            string // provider for the DNS challenge: cloudflare, rfc2136://HOST[:PORT] or exec:PROGRAM; empty: no such challenge
	ACMEDNSCredentials string // file; empty on a cell
	ACMEDNSResolver    string // IP[:PORT]; empty: the machine's

	FloatingAddresses []netip.Addr // each is held by a single router at a time, of the routers configured with that address

	TrustedProxies []netip.Prefix // proxies whose X-Forwarded-* headers are trusted
	ProxyProtocol  bool           // these proxies send a PROXY protocol header

	MaxConnections, MaxClientConnections int // in total and per client; 0 chooses a limit that suits the machine

	FirstTCPPort, LastTCPPort int // port range for TCP and UDP routes without an explicit port; 0 on a cell

	AccessLog    bool   // log each request to the app's log
	AccessFormat string // of the access log; empty: the default format
	MetricsAddr  string // "ip:port" that serves Prometheus metrics; empty: disabled
	ErrorPages   string // directory with error pages; empty: plain text
}

// A CertificateFile names the files of a certificate chain and its key, in PEM.
type CertificateFile struct{ Cert, Key string }

// routerOptions returns the settings of a router.
func routerOptions() []option {
	const roles = roleAll
	return []option{
		{key: "http", roles: roles, defaultValue: "", defaultText: ":80 if available, otherwise :8080", usage: "serve HTTP on `[IP]:PORT`"},
		{
			key:          "https",
			roles:        roles,
			defaultValue: "",
			defaultText:  ":443 or :8443 if available, otherwise off",
			usage:        "serve HTTPS on `[IP]:PORT`, or off",
		},
		{
			key:          "floating-address",
			roles:        roles,
			defaultValue: []string(nil),
			usage: "a free `IP` address in this machine's subnet, " +
				"held by one of the live routers that have this option, so that DNS needs only one record; may be repeated",
		},
		{
			key:          "tls-cert",
			roles:        roles,
			defaultValue: []string(nil),
			usage:        "`file` with a certificate chain; may be repeated, each with its own --tls-key",
		},
		{key: "tls-key", roles: roles, defaultValue: []string(nil), usage: "`file` with the private key of the corresponding --tls-cert"},
		{
			key:          "tls-dir",
			roles:        roles,
			defaultValue: "",
			defaultText:  "none",
			usage: "`directory` with certificates, " +
				"as NAME.crt and NAME.key or as NAME/fullchain.pem and NAME/privkey.pem; changes are picked up automatically",
		},
		{
			key:          "acme-url",
			roles:        roles,
			defaultValue: "",
			defaultText:  "no ACME",
			usage: "`URL` of an ACME directory that issues certificates " +
				"for hosts with a route, such as https://acme-v02.api.letsencrypt.org/directory; by setting it you accept its terms of service",
		},
		{key: "acme-email", roles: roles, defaultValue: "", defaultText: "none", usage: "contact email `address` for the ACME directory"},
		{
			key:          "acme-ca",
			roles:        roles,
			defaultValue: "",
			defaultText:  "the host's CAs",
			usage:        "`file` with the CA certificates to trust when connecting to the ACME directory",
		},
		{
			key:          "acme-dns",
			roles:        roles,
			defaultValue: "",
			defaultText:  "none",
			usage: "get certificates, also wildcards, by a DNS record " +
				"at this `provider`, so that the CA doesn't have to reach the router: cloudflare, rfc2136://SERVER[:PORT] or exec:/PATH/TO/PROGRAM",
		},
		{
			key:          "acme-dns-credentials",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  "none",
			usage:        "`file` with Cloudflare's API token, the TSIG key, or NAME=VALUE lines for the program's environment",
		},
		{
			key:          "acme-dns-resolver",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  "the host's",
			usage:        "`IP[:PORT]` of a name server that sees your zones as the internet does",
		},
		{
			key:          "trusted-proxies",
			roles:        roles,
			defaultValue: []string(nil),
			usage: "`network` of the proxies or load balancers in front " +
				"of the router, such as 10.0.0.0/8; only their forwarding headers, such as X-Forwarded-For, reach apps; may be repeated",
		},
		{
			key:          "proxy-protocol",
			roles:        roles,
			defaultValue: false,
			usage: "expect a PROXY protocol header (version 1 or 2) on connections from trusted proxies, " +
				"or on all connections if there are none",
		},
		{
			key:          "max-connections",
			roles:        roles,
			defaultValue: 0,
			defaultText:  "4096 for each GiB of memory, at most 50000",
			usage:        "maximum `number` of connections that the router keeps open",
		},
		{
			key:          "max-client-connections",
			roles:        roles,
			defaultValue: 0,
			defaultText:  "a quarter of all, at most 4096",
			usage:        "maximum `number` of connections from one IPv4 address or IPv6 /64, other than a trusted proxy",
		},
		{
			key:          "tcp-ports",
			roles:        roleBrain | roleUp,
			defaultValue: "20000-20999",
			usage:        "port `range` for TCP and UDP routes that don't choose a port",
		},
		{key: "access-log", roles: roles, defaultValue: true, usage: "write each request to its app's log"},
		{
			key:          "access-log-format",
			roles:        roles,
			defaultValue: "",
			defaultText:  "Lattice's own format",
			usage: "access log `format`: " +
				"json, combined, or a template with {client} {method} {host} {target} {proto} {code} {sent} {took} {index} " +
				"{addr} {referer} {agent} {forwarded_for} {request_id} {time}, and for TCP and UDP routes {received} {failure}",
		},
		{
			key:          "error-pages",
			roles:        roles,
			defaultValue: "",
			defaultText:  "plain text",
			usage: "`directory` with custom error pages, " +
				"named 503.html, 5xx.html or error.html; they can contain {status} {reason} {cause} {request_id}",
		},
		{
			key:          "metrics",
			roles:        roles,
			defaultValue: "",
			defaultText:  "no metrics",
			usage:        "serve Prometheus metrics on `[IP]:PORT` at /metrics, without authentication",
		},
	}
}

func (r *reader) router() RouterConfig {
	c := RouterConfig{
		HTTP:           r.listenAddr("http", true),
		CertificateDir: r.dir("tls-dir"),
		ACMEURL:        r.text("acme-url"),
		ACMEEmail:      r.text("acme-email"),
		ACMERoots:      r.dir("acme-ca"),
		ProxyProtocol:  r.boolean("proxy-protocol"),
		AccessLog:      r.boolean("access-log"),
		AccessFormat:   r.text("access-log-format"),
		MetricsAddr:    r.listenAddr("metrics", true),
		ErrorPages:     r.dir("error-pages"),

		MaxConnections:       r.number("max-connections", 10_000_000),
		MaxClientConnections: r.number("max-client-connections", 10_000_000),
	}

	if r.role != roleCell {
		c.FirstTCPPort, c.LastTCPPort = r.portRange("tcp-ports")
	}
	r.acmeDNS(&c)
	c.HTTPS = r.text("https")
	if c.HTTPS != Off {
		c.HTTPS = r.listenAddr("https", true)
	}

	r.requireDistinctPorts("https", c.HTTPS, "http", c.HTTP)
	r.requireDistinctPorts("metrics", c.MetricsAddr, "http", c.HTTP)
	r.requireDistinctPorts("metrics", c.MetricsAddr, "https", c.HTTPS)
	c.FloatingAddresses = r.floatingAddresses(c)

	certs, keys := r.list("tls-cert"), r.list("tls-key")
	if len(certs) != len(keys) {
		r.invalid("tls-cert", "got %d certificates but %d keys; each --tls-cert needs its own --tls-key", len(certs), len(keys))
		return c
	}

	for i := range certs {
		c.Certificates = append(c.Certificates, CertificateFile{certs[i], keys[i]})
	}
	if u, err := url.Parse(c.ACMEURL); c.ACMEURL != "" && (err != nil || u.Host == "" || !strings.HasPrefix(u.Scheme, "http")) {
		r.invalid("acme-url", "%q is not a URL; use one like https://acme-v02.api.letsencrypt.org/directory", c.ACMEURL)
	}
	if c.ACMEURL == "" && (c.ACMEEmail != "" || c.ACMERoots != "" || c.ACMEDNS != "") {
		r.invalid("acme-url", "required by the other ACME settings; set --acme-url")
	}

	for _, text := range r.list("trusted-proxies") {
		p, err := app.ParsePrefix(text)
		if err != nil {
			r.invalid("trusted-proxies", "%s", err)
		}
		c.TrustedProxies = append(c.TrustedProxies, p)
	}
	return c
}

var dnsProvider = lazy.Regexp(`^(cloudflare|rfc2136://([-.\w]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?|exec:/.+)$`)

// acmeDNS checks each option alone, since a brain may inherit the others.
func (r *reader) acmeDNS(c *RouterConfig) {
	c.ACMEDNS = r.text("acme-dns")
	if c.ACMEDNS != "" && !dnsProvider().MatchString(c.ACMEDNS) {
		r.invalid("acme-dns", "use cloudflare, rfc2136://SERVER[:PORT] or exec:/PATH/TO/PROGRAM, and put secrets in --acme-dns-credentials")
	}
	if r.role == roleCell {
		return
	}

	c.ACMEDNSCredentials = r.dir("acme-dns-credentials")
	c.ACMEDNSResolver = r.text("acme-dns-resolver")
	_, notIP := netip.ParseAddr(c.ACMEDNSResolver)
	if _, err := netip.ParseAddrPort(c.ACMEDNSResolver); c.ACMEDNSResolver != "" && notIP != nil && err != nil {
		r.invalid("acme-dns-resolver", "%q is not an IP address; use one like 1.1.1.1", c.ACMEDNSResolver)
	}
}

// maxFloatingAddresses is how many addresses fit into gossip.
const maxFloatingAddresses = 4

func (r *reader) floatingAddresses(c RouterConfig) (all []netip.Addr) {
	const key = "floating-address"
	advertised, _ := netip.ParseAddr(r.text("advertise"))
	for _, text := range r.list(key) {
		ip, err := netip.ParseAddr(text)
		switch ip = ip.Unmap(); {
		case err != nil || !ip.IsGlobalUnicast() || ip.Zone() != "":
			r.invalid(key, "%q is not an IP address that other machines can reach; use one like 192.168.1.50, without a prefix length", text)
		case ip == advertised && !r.detectedKeys["advertise"]:
			r.invalid(key, "%s is this machine's own address (--advertise); choose one that no machine has", ip)
		case !slices.Contains(all, ip):
			all = append(all, ip)
		}
	}

	if len(all) > maxFloatingAddresses {
		r.invalid(key, "a router can have up to %d floating addresses", maxFloatingAddresses)
	}
	for _, listen := range []string{c.HTTP, c.HTTPS} {
		if host, port, err := net.SplitHostPort(listen); err == nil && !isUnspecified(host) && len(all) > 0 {
			r.invalid(key, "the router only listens on %s; use :%s instead, so that it also serves the floating address", listen, port)
		}
	}
	return all
}

// portRange returns the value of an option that is a port range.
func (r *reader) portRange(key string) (first, last int) {
	from, to, ok := strings.Cut(r.text(key), "-")
	first, err := strconv.Atoi(from)
	last, err2 := strconv.Atoi(to)
	if !ok || err != nil || err2 != nil || first < 1 || last > 65535 || first > last {
		r.invalid(key, "invalid port range %q; use one like 20000-20999", r.text(key))
	}
	return first, last
}
