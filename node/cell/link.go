package cell

import (
	"context"
	"log/slog"

	"lattice/api/client"
	"lattice/app"
	"lattice/auth"
	"lattice/cells/logship"
	"lattice/cluster"
	"lattice/internal/notify"
	"lattice/node/config"
	"lattice/node/host/ports"
	"lattice/node/routing/routesync"
	"lattice/node/run"
)

// A Link connects a node to the leader, and uses the node's certificate to get the membership and the routes from the
// API. Every Cell has a Link, and so does a brain without a cell. While there is no leader, a Link keeps working with
// the last known state.
type Link struct {
	// Enroll is set for brains, and returns a certificate (PEM) for a signing request after the leader has refused to
	// renew the previous certificate.
	Enroll func(ctx context.Context, csr []byte) ([]byte, error)

	// OtherPort returns a port of a child process that must be closed to containers, too, or 0. Optional.
	OtherPort func() int

	cfg     config.CellConfig // only Common and ID without a cell
	version string
	log     *slog.Logger

	credentials *auth.Credentials
	rejected    notify.Signal // the leader has rejected the certificate
	client      *client.Client
	members     *cluster.Cluster
	routes      *routesync.Sync
	reportSoon  func() // has the cell report
}

// NewLink returns a Link, on which OpenRoutes and Connect must then be called.
func NewLink(cfg config.CellConfig, version string, log *slog.Logger) *Link {
	return &Link{cfg: cfg, version: version, log: log, rejected: notify.NewSignal(), reportSoon: func() {}}
}

// CredentialsPath returns the path of the file with a node's certificate and last membership. A single brain has no
// such file.
func CredentialsPath(c config.Common) string { return dir(c, "join.json") }

// OpenRoutes loads the cached routes, and opens the router of rc, if any. OpenRoutes adds the node's name, directory,
// tunnel and log to rc.
func (c *Link) OpenRoutes(rc routesync.Config) (_ *routesync.Sync, err error) {
	rc.ID = c.cfg.ID
	rc.Dir = c.dir("router")
	rc.TunnelName = TunnelName(c.cfg.Common)
	rc.Log = c.log
	c.routes, err = routesync.Open(rc)
	return c.routes, err
}

// Connect creates the client for the API at url. members is the cluster that the node has joined.
func (c *Link) Connect(s *auth.Credentials, url string, members *cluster.Cluster) error {
	return c.connect(s, url, members, nil)
}

// connect is Connect with a function that adds a line to the log of an instance.
func (c *Link) connect(
	s *auth.Credentials, url string, members *cluster.Cluster, logEvent func(stream, name string, index int, source, text string),
) (err error) {
	c.credentials = s
	c.members = members
	j := s.Get()
	c.client, err = client.New(client.Config{
		URL:         url,
		Brains:      j.Brains,
		OnBrains:    c.rememberBrains,
		CAHash:      j.CAHash,
		Certificate: s.Certificate,
		Fence:       newFence(s, c.log),
		Net:         c.cfg.Net,
	})
	if err != nil {
		return err
	}

	c.routes.Connect(c.client, members, logEvent)
	return nil
}

// Client returns the node's client of the API.
func (c *Link) Client() *client.Client { return c.client }

// Logs returns where the node sends log lines.
func (c *Link) Logs() logship.Sink { return brainLogs{c.client, c.cfg.ID} }

// AddParts adds the parts of a node without a cell to g. accessLog gets the lines of the node's router.
func (c *Link) AddParts(g *run.Group, accessLog logship.Sink) { c.addParts(g, nil, accessLog) }

func (c *Link) addParts(g *run.Group, instances func() []app.Instance, accessLog logship.Sink) {
	g.Add("membership", func(ctx context.Context) error { return c.followMembership(ctx, c.members) })
	g.Add("certificate", c.renewCertificate)
	g.Add("terms", func(ctx context.Context) error { return followTerms(ctx, c.members, c.client) })
	g.Add("new addresses", c.applyAddresses)
	g.Add("ports", c.watchNode)
	c.routes.AddParts(g, instances, accessLog)
}

// watchNode tells the firewall and the leader about the ports of this process.
func (c *Link) watchNode(ctx context.Context) error {
	return ports.Watch(ctx, c.routes.Ingress, c.OtherPort, c.log, func(n app.Node) {
		c.routes.Network.SetNode(n)
		c.reportSoon()
	})
}
