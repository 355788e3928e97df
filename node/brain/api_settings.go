package brain

import (
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"strconv"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/node/config"
	"lattice/node/replica/state"
	"lattice/node/routing/ingress"
	"lattice/node/run"
)

// roomForNewDomain is how many bytes must be free to change the domain. The next term saves its CA, which may make the store grow.
const roomForNewDomain = 16 << 20

// settingsAPI implements server.Settings.
type settingsAPI struct{ l *leader }

func (s settingsAPI) InForce() api.Settings { return s.settingsOf(s.l.cfg) }

func (s settingsAPI) settingsOf(cfg config.BrainConfig) api.Settings {
	settings := cfg.LiveOptions()
	settings[bindSetting] = s.l.binding.get().Address.String()
	return settings
}

func (s settingsAPI) IsLocalOnly() bool { return s.l.cfg.IsLocalOnly(s.l.binding.get()) }

func (s settingsAPI) Change(changes api.Settings, client string) (next api.Settings, apply func(), err error) {
	l := s.l
	stored, err := state.ReadSettings(l.store)
	if err != nil {
		return nil, nil, err
	}

	binding := l.binding.get()
	if text, isAsked := changes[bindSetting]; isAsked {
		if binding, err = l.planBinding(text, client); err != nil {
			return nil, nil, err
		}
		delete(changes, bindSetting)
	}

	cfg, changes, err := l.shared.own.ChangeLiveOptions(stored.Cluster, changes)
	if err != nil {
		return nil, nil, err
	}

	if l.checkClient(cfg, client) != nil {
		ip, _, _ := net.SplitHostPort(client)
		return nil, nil, app.Invalid("nothing was changed, because this allow list would lock you out: add your address %s to it", ip)
	}

	_, err = ingress.CertificateSettings(cfg.Router)
	if err == nil && cfg.Router.ACMEDNS != "" {
		err = l.dns01Config(cfg.Router).Check()
	}
	if err != nil {
		return nil, nil, app.Invalid("%v; the files must be on every brain", err)
	}
	if cfg.Domain != l.cfg.Domain && diskspace.Measure(l.dir).Free < roomForNewDomain {
		return nil, nil, app.DiskFull("the brain's disk is too full to save a CA for the new domain, so nothing was changed: free up some space")
	}

	// A change of only the binding needs no room in the store.
	if len(changes) > 0 {
		if err := l.setOptions(changes); err != nil {
			return nil, nil, err
		}
	}
	if err := l.binding.set(binding.OpenFor(cfg.NetworkNeed())); err != nil {
		return nil, nil, err
	}

	next = s.settingsOf(cfg)
	return next, func() {
		if !maps.Equal(next, s.InForce()) {
			l.store.End(errors.New("an admin has changed the cluster's settings"))
		}
	}, nil
}

func (s settingsAPI) AppsURL() string { return s.l.publicRouters().DomainURL() }

func (s settingsAPI) DashboardURL() string {
	host := s.l.cfg.Dashboard()
	if source := s.Certificate(host).Source; source != app.CertificateFromFile && source != app.CertificateFromACME {
		return ""
	}
	return s.l.apiURLAt(host)
}

func (s settingsAPI) Certificate(host string) app.HostCertificate {
	return s.l.ingress.Certificate(host)
}

// openCertificates prepares the ACME settings that all routers get in this term.
func (l *leader) openCertificates() {
	settings, err := ingress.CertificateSettings(l.cfg.Router)
	if err != nil {
		l.log.Error("can't tell the routers how to get certificates: copy the cluster's --acme-ca to this machine", "err", err)
		return
	}
	l.certificateSettings = &settings
}

// apiTLSConfig returns the TLS configuration of the API's port. Only a client that asks for the dashboard's host gets a certificate
// from the user's files or from ACME. Cells and ltc ask for auth.ServerName.
func (l *leader) apiTLSConfig() *tls.Config {
	config := l.ca.TLSConfig(l.serverNames)
	own := config.GetCertificate
	config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if strings.EqualFold(hello.ServerName, l.cfg.Dashboard()) {
			if cert := l.ingress.TrustedCertificate(hello); cert != nil {
				return cert, nil
			}
		}
		return own(hello)
	}
	return config
}

// routerAddresses returns the floating addresses, or else this machine's.
func (l *leader) routerAddresses() (all []string) {
	for _, ip := range l.cfg.Router.FloatingAddresses {
		all = append(all, ip.String())
	}
	if all == nil {
		all = []string{l.members.Host().String()}
	}
	return all
}

func (l *leader) publicAPIURL() string { return l.apiURLAt(l.routerAddresses()[0]) }

func (l *leader) apiURLAt(host string) string {
	return "https://" + net.JoinHostPort(host, strconv.Itoa(run.Port(l.apiLn)))
}
