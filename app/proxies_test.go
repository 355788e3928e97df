package app_test

import (
	"net/netip"
	"slices"
	"testing"

	"lattice/app"
)

func TestTheNameOfAProxyCoversIt(t *testing.T) {
	for address, want := range map[string]string{
		"127.0.0.1": "localhost", "::1": "localhost", "172.70.1.2": "cloudflare", "2606:4700::1": "cloudflare",
		"10.8.3.4": "10.8.0.0/16", "192.168.1.2": "192.168.1.2", "203.0.113.9": "203.0.113.9",
	} {
		peer := netip.MustParseAddr(address)
		name := app.ProxyName(peer, netip.MustParsePrefix("10.8.0.0/16"))
		p, err := app.ParseProxies(name)
		isCovered := slices.ContainsFunc(p.Networks(), func(n netip.Prefix) bool { return n.Contains(peer) })
		if name != want || err != nil || !isCovered || app.IsLikelyProxy(peer) == (address == "203.0.113.9") {
			t.Errorf("%s: got %s with the networks %v and the error %v", address, name, p.Networks(), err)
		}
	}
}

func TestIsProxiesCommand(t *testing.T) {
	for text, want := range map[string]bool{
		app.Proxies{}.CommandToTrust("localhost"):               true,
		"cluster set --proxies cloudflare,10.0.0.5":             true,
		"cluster set --proxies localhost --domain evil.example": false,
		"cluster set --proxies localhost;reboot":                false,
		"cluster set --proxies ":                                false,
		"localhost":                                             false,
	} {
		if got := app.IsProxiesCommand(text); got != want {
			t.Errorf("%q: got %t", text, got)
		}
	}
}

func FuzzParseProxies(f *testing.F) {
	for _, text := range []string{"", "Cloudflare, 10.0.0.5", "localhost,fd00::/8", "nginx", "10.0.0.0/33"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, _ := app.ParseProxies(text)
		again, err := app.ParseProxies(p.String())
		if err != nil || !slices.Equal(p.Networks(), again.Networks()) {
			t.Errorf("%q became %q: %v", text, p, err)
		}
	})
}
