package app

import (
	"slices"
	"testing"
)

func FuzzParseClient(f *testing.F) {
	for text, valid := range map[string]bool{
		"shop": true, "web.shop": true, "web.shop:53/udp": true, "web.shop:8000-8100/tcp": true,
		"": false, "a.b.c": false, "shop:53/udp": false, "web.shop:53": false, "web.shop:": false, "web.shop:0/tcp": false,
		"web.shop:80,443/tcp": false, "web.shop:2-1/tcp": false, "web.shop:1/icmp": false,
	} {
		if c, err := ParseClient(text); valid != (err == nil) || (valid && (c.String() != text || c.Project() != "shop")) {
			f.Errorf("%q: got %v, %v", text, c, err)
		}
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		if c, err := ParseClient(text); err == nil {
			if again, err := ParseClient(c.String()); err != nil || again != c {
				t.Errorf("%q is %v, and then %v, %v", text, c, again, err)
			}
		}
	})
}

func TestDisconnectClosesSinglePorts(t *testing.T) {
	a := App{Routing: Routing{Clients: []string{"web.shop:53/udp", "web.shop2:53/udp"}}}
	a.SetClient("web.shop", false)
	if !slices.Equal(a.Clients, []string{"web.shop2:53/udp"}) {
		t.Errorf("the clients are %v", a.Clients)
	}
}
