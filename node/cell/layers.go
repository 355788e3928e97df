package cell

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"lattice/auth"
	"lattice/cells/layerpeer"
	"lattice/cluster"
	"lattice/internal/tlsbuffer"
	"lattice/node/config"
	"lattice/node/run"
)

// registryClient returns the URL of the brain's registry and a client that
// first tries to get layers from other cells. It is containerd.Config.Registry.
func (c *Cell) registryClient() (*url.URL, http.RoundTripper) {
	base, _ := c.client.RegistryEndpoint()
	return base, c.layerClient
}

// peerTLS returns what this cell needs to authenticate other cells.
func (c *Cell) peerTLS() layerpeer.PeerTLS {
	return layerpeer.PeerTLS{
		CA: func() string { return c.credentials.Get().CA }, Certificate: c.credentials.Certificate, CellID: auth.CellOf,
		IsMember: func(id string) bool {
			return slices.ContainsFunc(c.members.Members(), func(m cluster.Member) bool { return m.Meta.Cell == id })
		},
	}
}

// listenLayers opens the port that serves image layers to other cells. It is
// optional, so that it is only a warning if the default port is in use.
func (c *Cell) listenLayers() (err error) {
	if c.cfg.Layers == config.Off {
		return nil
	}
	c.layersLn, err = net.Listen("tcp", c.cfg.Layers)
	switch {
	case err == nil:
	case c.cfg.Layers == config.DefaultLayers:
		c.log.Warn("can't serve image layers to other cells: choose another port with --layers", "addr", c.cfg.Layers, "err", err)
		c.layersLn = nil
	default:
		return fmt.Errorf("can't serve image layers on %s: %w", c.cfg.Layers, err)
	}
	return nil
}

// serveLayers serves image layers to other cells.
func (c *Cell) serveLayers(ctx context.Context) error {
	g := layerpeer.NewServer(c.runtime, c.peerTLS())
	srv := &http.Server{
		Handler: g, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
		ErrorLog: slog.NewLogLogger(c.log.With("part", "layers").Handler(), slog.LevelDebug),
	}
	return run.HTTP(tls.NewListener(tlsbuffer.NewListener(c.layersLn, srv), g.TLSConfig()), srv, run.DrainTimeout)(ctx)
}
