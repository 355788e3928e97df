// Package ingress opens the HTTP and HTTPS ports of a brain or cell, as well as route ports, and serves apps on these
// ports. The package adds certificates, the access log and metrics to the router. Begin with Ingress.
package ingress

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cluster"
	"lattice/internal/netstack"
	"lattice/internal/sockets"
	"lattice/node/config"
	"lattice/node/host/floating"
	"lattice/node/host/systemd"
	"lattice/node/run"
	"lattice/router"
	"lattice/router/certs"
	"lattice/router/http1"
	"lattice/router/httpproxy"
	"lattice/router/l4proxy"
)

// tableReadyTimeout is how long an ingress that starts waits for a complete
// route table, which needs the reports of all cells.
const tableReadyTimeout = 20 * time.Second

// An Ingress is the router of a process with its HTTP, HTTPS and TCP ports, access log and metrics. A brain always has
// an Ingress; for a cell, an Ingress is optional.
type Ingress struct {
	cfg       config.RouterConfig
	net       netstack.Network
	localCell string // ID of the cell in this process; empty: none
	log       *slog.Logger

	Router    *router.Router
	L4        *l4proxy.Proxy
	Floating  *floating.Keeper
	httpProxy *httpproxy.Proxy
	accessLog *accessLog // nil: none
	https     httpsPort
	domain    atomic.Value // of the latest table, a string

	httpLn, metricsLn net.Listener // metricsLn may be nil

	// OnUnreachable is passed to router.Options, and may be nil.
	OnUnreachable func(b *app.Backend, times int)

	// OwnHost and OwnHandler are passed to router.Options, too.
	OwnHost    string
	OwnHandler func(w http.ResponseWriter, r *http.Request, https bool)

	// ACMEExchange calls the leader, and must be set before the parts run.
	ACMEExchange certs.ExchangeFunc

	// Webhook passes the webhook of a Git server on to the leader, and must be set before the parts run.
	Webhook http.HandlerFunc

	// MoreMetrics writes further metrics after the routers' metrics. Optional.
	MoreMetrics func(io.Writer)

	// Members is needed by AddParts if there are floating addresses.
	Members *cluster.Cluster

	leftOut []string // settings that can't be used

	Note       string        // notes about ports for the user, or ""
	tableReady chan struct{} // closed when the route table is complete
	setReady   sync.Once
}

// An httpsPort is the HTTPS listener with its certificates.
type httpsPort struct {
	ln    net.Listener // nil if HTTPS is disabled
	certs *certs.Certs

	acmeDir  string
	settings atomic.Pointer[wire.CertificateSettings] // in force
}

// New returns an Ingress without open ports. cell is the ID of the cell
// in this process, or "".
func New(cfg config.RouterConfig, network netstack.Network, cell string, log *slog.Logger) *Ingress {
	return &Ingress{
		cfg:        cfg,
		net:        network,
		localCell:  cell,
		log:        log,
		tableReady: make(chan struct{}),
		Floating:   floating.New(cfg.FloatingAddresses, log.With("part", "floating address")),
	}
}

// A logAppender receives lines for the logs of apps.
type logAppender interface{ Append([]app.LogLine) }

// Open creates the routers for the ports. dir stores the accounts and
// certificates of ACME, own returns a certificate of our CA for a host, and to
// receives the access log.
func (in *Ingress) Open(dir string, own func(name string) (*tls.Certificate, error), to logAppender) error {
	if in.https.ln != nil {
		in.openCertificates(dir, own)
	}
	limits, err := in.connectionLimits()
	if err != nil {
		return err
	}

	o := router.Options{
		Log:            in.log.With("part", "router"),
		TrustedProxies: in.cfg.TrustedProxies,
		ProxyProtocol:  in.cfg.ProxyProtocol,
		OnUnreachable:  in.OnUnreachable,
		Ports:          in.RouterPorts(),
		ConnLimits:     limits,
	}
	o.Net = in.net
	o.HasCertificate = func(host string) bool { return in.Routers("").HasCertificate(host) }
	o.FirstRequestGrace = run.FirstRequestGrace
	o.OwnHost = in.OwnHost
	o.OwnHandler = in.OwnHandler
	o.Webhook = func(w http.ResponseWriter, r *http.Request) { in.Webhook(w, r) }
	if in.https.ln != nil {
		o.ACMEChallenge = in.https.certs.Challenge
	}
	if in.cfg.ErrorPages != "" {
		if o.ErrorPages, err = router.ReadErrorPages(in.cfg.ErrorPages); err != nil {
			in.leaveOut(err)
		}
	}

	ports := l4proxy.Config{
		Host:          listenHost(in.httpLn),
		Filter:        in.net.Filter,
		Ports:         in.RouterPorts(),
		Local:         in.IsLocal,
		Floating:      in.cfg.FloatingAddresses,
		OnUnreachable: in.OnUnreachable,
		Log:           in.log.With("part", "TCP and UDP routes"),
	}
	if in.cfg.AccessLog {
		format, err := newAccessFormat(in.cfg.AccessFormat)
		if err != nil {
			return err
		}
		in.accessLog = newAccessLog(to, format)
		o.OnAccess = in.accessLog.add
		ports.OnConnectionClosed = in.accessLog.add
	}

	in.Router = router.New(o)
	ports.Peer = in.Router.Peer
	ports.IsContainer = in.Router.IsContainer
	ports.ServesHost = in.Router.ServesHost
	ports.Conns = in.Router.Conns
	ports.LimitedClient = in.Router.LimitedClient
	in.L4 = l4proxy.New(ports)
	in.Router.Passthrough = in.L4
	in.httpProxy = httpproxy.New(in.Router)
	return nil
}

// leaveOut records settings that can't be used.
func (in *Ingress) leaveOut(err error) {
	in.leftOut = append(in.leftOut, strings.Split(err.Error(), "\n")...)
}

// LeftOut lists the unusable settings that are being ignored, with the reasons.
func (in *Ingress) LeftOut() []string {
	if in.https.certs == nil {
		return in.leftOut
	}
	return slices.Concat(in.leftOut, in.https.certs.Problems())
}

// listenHost returns the address that ln is limited to, or the zero address.
func listenHost(ln net.Listener) netip.Addr {
	if at := ln.Addr().(*net.TCPAddr).AddrPort().Addr().Unmap(); !at.IsUnspecified() {
		return at
	}
	return netip.Addr{}
}

// SetContainerSources tells the router how to recognize containers, and lets them connect where other machines can't.
func (in *Ingress) SetContainerSources(s app.ContainerSources) {
	wasAdmitted := in.Router.IsContainer(s.Range.Addr())
	in.Router.SetContainerSources(s)
	if wasAdmitted || !s.Range.IsValid() {
		return
	}

	if err := in.net.Filter.Change(func(a *netstack.Admission) { a.From = []netip.Prefix{s.Range} }); err != nil {
		in.log.Error("can't let containers connect to this machine's ports: restart Lattice", "err", err)
	}
}

// NewTable returns a builder for the router's table.
func (in *Ingress) NewTable(domain string) *router.TableBuilder {
	in.domain.Store(domain)
	return router.NewTableBuilder(domain, in.RouterPorts(), in.IsLocal)
}

// IsLocal reports whether the given cell runs in this process.
func (in *Ingress) IsLocal(cell string) bool { return cell == in.localCell }

// Listen opens the ports.
func (in *Ingress) Listen(sockets *systemd.Sockets) (err error) {
	if in.httpLn, in.Note, err = listenHTTP(sockets, in.cfg.HTTP); err != nil {
		return err
	}

	note := ""
	if in.https.ln, note, err = in.listenHTTPS(sockets, in.cfg.HTTPS); err != nil {
		return err
	}
	if in.Note != "" && note != "" {
		in.Note += "\n"
	}
	in.Note += note
	if in.cfg.MetricsAddr != "" {
		if in.metricsLn, err = sockets.Listen("metrics", in.cfg.MetricsAddr); err != nil {
			return fmt.Errorf("can't serve metrics on %s: %w", in.cfg.MetricsAddr, err)
		}
	}
	return nil
}

// listenHTTP opens the router's HTTP port. The default is 80 and then 8080. note tells the user if the port is 8080.
func listenHTTP(sockets *systemd.Sockets, addr string) (ln net.Listener, note string, err error) {
	if addr != "" {
		if ln, err = sockets.Listen("http", addr); err != nil {
			return nil, "", fmt.Errorf("can't serve HTTP on %s: %w", addr, err)
		}
		return ln, "", nil
	}

	ln, err = sockets.Listen("http-80", ":80")
	if err == nil {
		return ln, "", nil
	}

	why := "in use"
	if errors.Is(err, syscall.EACCES) {
		why = "not permitted"
	}
	if ln, err = sockets.Listen("http-8080", ":8080"); err != nil {
		return nil, "", fmt.Errorf("port 80 is %s and port 8080 can't be used either: %w; choose a port with --http", why, err)
	}
	return ln, "port 80 is " + why + ", so apps are served on port 8080", nil
}

// AddParts adds the parts of the ingress to g. metrics returns the counts for
// /metrics, by router.
func (in *Ingress) AddParts(g *run.Group, metrics func() map[string]app.RouterStats) {
	if in.accessLog != nil {
		g.Add("access log", in.accessLog.Run)
	}
	if in.metricsLn != nil {
		g.Add("metrics", func(ctx context.Context) error { return in.serveMetrics(ctx, metrics) })
	}

	g.Add("router", in.serveHTTP)
	g.Add("TCP and UDP routes", in.servePortRoutes)
	if in.https.ln != nil {
		g.Add("certificates", in.https.certs.Run)
		g.Add("router for https", in.serveHTTPS)
	}
	if len(in.cfg.FloatingAddresses) > 0 { // last, so that they are handed over before the router stops
		g.Add("floating addresses", func(ctx context.Context) error { return in.Floating.Run(ctx, in.Members) })
	}
}

// Close closes the ports. All parts must have stopped.
func (in *Ingress) Close() {
	for _, ln := range []net.Listener{in.httpLn, in.https.ln, in.metricsLn} {
		if ln != nil {
			ln.Close() // already closed if its server ran
		}
	}
}

// serveHTTP serves apps over HTTP once the route table is ready.
func (in *Ingress) serveHTTP(ctx context.Context) error {
	in.WaitForTable(ctx)
	return in.warnOfLateRequests(http1.Serve(ctx, in.httpLn, in.httpProxy, run.DrainTimeout))
}

// warnOfLateRequests logs that a server had to abort requests when it stopped, and returns all other errors. An app's
// long download or event stream must not turn an orderly stop into a failure.
func (in *Ingress) warnOfLateRequests(err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	in.log.Warn("closed requests to apps that were still open at shutdown", "waited", run.DrainTimeout)
	return nil
}

// servePortRoutes serves TCP and UDP routes once the route table is ready.
func (in *Ingress) servePortRoutes(ctx context.Context) error {
	in.WaitForTable(ctx)
	return in.L4.Run(ctx)
}

// SetTableReady marks the route table as complete, so that the ingress begins to
// serve.
func (in *Ingress) SetTableReady() {
	in.setReady.Do(func() {
		close(in.tableReady)
		in.Floating.SetServing(true)
	})
}

// FloatingAddresses returns the addresses that this router may hold.
func (in *Ingress) FloatingAddresses() []netip.Addr { return in.cfg.FloatingAddresses }

// WaitForTable waits until the route table is complete, but at most tableReadyTimeout. Connections that arrive in the
// meantime are queued by the kernel; accepting these connections early would mean a 503 for healthy apps.
func (in *Ingress) WaitForTable(ctx context.Context) {
	select {
	case <-in.tableReady:
	case <-time.After(tableReadyTimeout):
	case <-ctx.Done():
	}
}

// serveMetrics serves metrics for Prometheus.
func (in *Ingress) serveMetrics(ctx context.Context, counts func() map[string]app.RouterStats) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_ = router.WriteMetrics(io.Writer(w), counts()) // fails only if the client disconnected
		if in.MoreMetrics != nil {
			in.MoreMetrics(w)
		}
	})
	srv := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	return run.HTTP(in.metricsLn, srv, run.DrainTimeout)(ctx)
}

// Counts returns the request and connection counts of this router.
func (in *Ingress) Counts() app.RouterStats {
	c := in.Router.Counts()
	c.PortRoutes = in.L4.Counts()
	c.Floating = in.Floating.Held()
	c.Reclaimed += in.L4.EvictedSessions()
	c.Backends = append(c.Backends, in.L4.Backends()...)
	return c
}

// OpenRequests returns the open requests and connections of an instance.
func (in *Ingress) OpenRequests(instance string) app.OpenRequests {
	return in.Router.OpenRequests(instance).Add(in.L4.OpenRequests(instance))
}

// RouteStatuses returns the status of all routes, TCP and UDP routes last.
func (in *Ingress) RouteStatuses() []app.RouteStatus {
	return append(in.Router.RouteStatuses(), in.L4.RouteStatuses()...)
}

// HTTPAddr returns the address of the HTTP port.
func (in *Ingress) HTTPAddr() net.Addr { return in.httpLn.Addr() }

// MetricsAddr returns where the router serves its metrics, or the zero value if it doesn't.
func (in *Ingress) MetricsAddr() netip.AddrPort {
	if in.metricsLn == nil {
		return netip.AddrPort{}
	}
	return in.metricsLn.Addr().(*net.TCPAddr).AddrPort()
}

// RouterPorts returns the ports for HTTP and HTTPS.
func (in *Ingress) RouterPorts() router.Ports {
	p := router.Ports{HTTP: run.Port(in.httpLn)}
	if in.https.ln != nil {
		p.HTTPS = run.Port(in.https.ln)
	}
	return p
}

// ServesApps reports whether a socket of this machine is at a port for HTTP or HTTPS, or belongs to a
// TCP or UDP route.
func (in *Ingress) ServesApps(s sockets.Socket) bool { return in.L4.ServesApps(s) }

// OtherPorts returns the open ports that aren't for apps, with a description of each.
func (in *Ingress) OtherPorts() map[int]string {
	all := map[int]string{}
	if in.metricsLn != nil {
		all[run.Port(in.metricsLn)] = "the port of the router's metrics"
	}
	return all
}

// ServesHTTPS reports whether HTTPS is enabled.
func (in *Ingress) ServesHTTPS() bool { return in.https.ln != nil }

// HTTPURL returns the HTTP URL of the cluster's domain.
func (in *Ingress) HTTPURL(domain string) string {
	return app.Routers{HTTPPort: run.Port(in.httpLn)}.Origin(domain, false)
}

// HTTPSURL returns the HTTPS URL of the cluster's domain, or "" if HTTPS is
// disabled.
func (in *Ingress) HTTPSURL(domain string) string {
	if in.https.ln == nil {
		return ""
	}
	return app.Routers{HTTPSPort: run.Port(in.https.ln)}.Origin(domain, true)
}
