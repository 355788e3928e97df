package brain

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"

	"lattice/api"
	"lattice/app"
	"lattice/cloudfoundry"
	"lattice/internal/proxybody"
)

// changeProject is a cloudfoundry.ProjectChanger.
func (l *leader) changeProject(project string, change api.ProjectChange) error {
	_, err := l.sched.ChangeProject(context.Background(), project, change.Apply)
	return err
}

// defaultEgress implements scheduler.Config.DefaultEgress.
func (l *leader) defaultEgress(project string) *app.Egress {
	if cf := l.cloudFoundry.Load(); cf != nil {
		return cf.Egress(project)
	}
	return nil
}

// receptorHost returns the host name of Diego's Receptor API, or "" if that is off.
func (b *brain) receptorHost() string {
	if !b.cfg.Receptor {
		return ""
	}
	return "receptor." + b.cfg.Domain
}

// How a standby passes a request for the Receptor API on to the leader. The request goes there with a brain's
// certificate, so the client must have no say in the URL, or the client could call endpoints reserved for brains.
const (
	receptorPath   = "/receptor"
	receptorTarget = "Lattice-Target" // header with the path and query that the client asks for
	receptorClient = "Lattice-Client" // header with the client's address
	receptorSecure = "Lattice-Secure" // header that is "true" if it uses HTTPS, or is on the standby's machine
)

// serveReceptor answers a request that this brain's router got for the Receptor API.
func (b *brain) serveReceptor(w http.ResponseWriter, r *http.Request, https bool) {
	all, _ := b.quorum.Brains()
	to := app.LeaderOf(all)
	if to.Name == "" || to.Name == b.node {
		b.serveOwnReceptor(w, r, https)
		return
	}

	proxy := httputil.ReverseProxy{
		Transport:     b.peers.Client.Transport,
		FlushInterval: -1,
		ErrorLog:      slog.NewLogLogger(b.log.Handler(), slog.LevelDebug),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL = &url.URL{Scheme: "https", Host: to.API, Path: receptorPath}
			proxybody.Limit(p.Out)
			p.Out.Header.Set(receptorTarget, r.URL.RequestURI())
			p.Out.Header.Set(receptorClient, r.RemoteAddr)
			p.Out.Header.Set(receptorSecure, strconv.FormatBool(https || cloudfoundry.IsLocal(r)))
		},
	}
	proxy.ServeHTTP(w, r)
}

// servePassedReceptor answers a request that a standby has passed on.
func (b *brain) servePassedReceptor(w http.ResponseWriter, r *http.Request) {
	var err error
	if r.URL, err = url.ParseRequestURI(r.Header.Get(receptorTarget)); err != nil {
		http.Error(w, "the request target is neither a path nor a URL", http.StatusBadRequest)
		return
	}
	r.RemoteAddr, r.TLS = r.Header.Get(receptorClient), nil // the standby's certificate is not the client's
	r.Header.Set("Forwarded", "by=standby")                 // so it never counts as local
	b.serveOwnReceptor(w, r, r.Header.Get(receptorSecure) == "true")
}

func (b *brain) serveOwnReceptor(w http.ResponseWriter, r *http.Request, https bool) {
	if l := b.leader.Load(); l != nil && l.cloudFoundry.Load() != nil && l.store.Confirm(r.Context()) == nil {
		if err := l.checkClient(l.cfg, r.RemoteAddr); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		l.cloudFoundry.Load().ServeReceptor(w, r, https)
		return
	}
	http.Error(w, "Lattice is starting, or has no leader: try again in a moment.", http.StatusServiceUnavailable)
}
