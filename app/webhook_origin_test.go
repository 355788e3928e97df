package app_test

import (
	"testing"

	"lattice/app"
)

func TestWebhookOrigin(t *testing.T) {
	const domain = "apps.example.com"
	for want, r := range map[string]app.Routers{
		"https://webhook.apps.example.com":      {Domain: domain, HTTPSPort: 443, ACME: true},
		"https://webhook.apps.example.com:8443": {Domain: domain, HTTPSPort: 8443, Certified: []string{"*." + domain}},
		"https://lattice.example.com":           {Domain: domain, HTTPSPort: 443, Certified: []string{"lattice.example.com"}},
		"http://webhook.apps.example.com":       {Domain: domain, HTTPSPort: 443},
		"http://webhook.apps.example.com:8080":  {Domain: domain, HTTPPort: 8080, ACME: true},
		"http://[2001:db8::1]":                  {Domain: "lattice.localhost", HTTPSPort: 443, Certified: []string{"*.lattice.localhost"}},
	} {
		if got := r.WebhookOrigin("lattice.example.com", "2001:db8::1"); got != want {
			t.Errorf("%+v: got %s, want %s", r, got, want)
		}
	}
}
