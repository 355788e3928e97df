package brain

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"lattice/api"
	"lattice/app"
	"lattice/diagnose/doctor"
	"lattice/node/config"
)

// checkClient returns an ErrForbidden unless cfg.APIAllow admits a client's address and port. The cluster's machines and their loopback
// are always admitted, so root there can repair the list.
func (l *leader) checkClient(cfg config.BrainConfig, address string) error {
	if len(cfg.APIAllow) == 0 {
		return nil
	}

	from, _ := netip.ParseAddrPort(address) // an invalid address is in no network
	ip := from.Addr().Unmap().WithZone("")
	isListed := slices.ContainsFunc(cfg.APIAllow, func(network netip.Prefix) bool { return network.Contains(ip) })
	if isListed || ip.IsLoopback() || slices.Contains(l.memberAddresses(), ip) {
		return nil
	}
	return app.Forbidden("your address %s isn't on the cluster's allow list: "+
		"an admin can add it with 'ltc cluster set --api-allow NETWORKS'", ip)
}

// applyAllowList refuses the requests at the API's port that checkClient doesn't admit. A cell's certificate admits it from any address,
// because a cell may have got a new one.
func (l *leader) applyAllowList(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := l.checkClient(l.cfg, r.RemoteAddr)
		if err == nil || l.cellOf(r) != "" {
			next.ServeHTTP(w, r)
			return
		}

		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Connection", "close")
		w.WriteHeader(http.StatusForbidden)
		_ = json.NewEncoder(w).Encode(api.NewErrorBody(err)) // it only fails if the client has gone
	})
}

// checkOpenPorts returns the finding about who can reach the ports that aren't for apps.
func (l *leader) checkOpenPorts() app.Finding {
	router, binding := l.cfg.Router, l.binding.get()
	if err := checkBindAddress(binding); err != nil {
		return app.Finding{
			Check:   doctor.OpenPortsCheck,
			State:   app.FindingBroken,
			Message: fmt.Sprintf("no other machine can connect, because this one has lost the address %s that it is bound to", binding.Address),
			Fix:     "bind to another one, or to all with 'ltc cluster set --bind 0.0.0.0'",
		}
	}

	reachedAt := func(option string, ln netip.AddrPort) netip.AddrPort {
		if !ln.IsValid() {
			return ln
		}
		return netip.AddrPortFrom(binding.ReachedAt(option), ln.Port())
	}
	ports := doctor.AdminPorts{
		Host:        l.members.Host(),
		API:         reachedAt(l.cfg.API, listenAddress(l.apiLn)),
		SSH:         reachedAt(l.cfg.SSH, listenAddress(l.sshLn)),
		Metrics:     reachedAt(router.MetricsAddr, l.ingress.MetricsAddr()),
		IsLocalOnly: l.cfg.IsLocalOnly(binding),
		Allowed:     l.cfg.APIAllow,
		IsReachable: router.ACMEURL != "" && router.ACMEDNS == "",
	}
	return ports.Finding()
}

// listenAddress returns where ln listens, or the zero value if ln is nil.
func listenAddress(ln net.Listener) netip.AddrPort {
	if ln == nil {
		return netip.AddrPort{}
	}
	at, _ := netip.ParseAddrPort(ln.Addr().String()) // all our listeners are TCP
	return at
}
