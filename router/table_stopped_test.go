package router_test

import (
	"testing"

	"lattice/app"
	"lattice/router"
)

func TestStoppedAppKeepsItsHosts(t *testing.T) {
	b := router.NewTableBuilder("lab", router.Ports{}, nil)
	set := func(name, host string, stopped bool) {
		s := appStatus(name)
		s.App.Routes = []app.Route{{Host: host}}
		s.App.Stopped = stopped
		b.Set(&s)
	}

	want := func(host, name string) {
		t.Helper()
		got := ""
		if r := b.Table().Lookup(host, "/"); r != nil {
			got = r.Apps[0]
		}
		if got != name {
			t.Errorf("%s is served by %q, want %q", host, got, name)
		}
	}

	set("all.shop", "*.example.com", false)
	want("www.bank.example.com", "all.shop")
	set("web.bank", "www.bank.example.com", true)
	set("blogs.press", "*.press.example.com", true)
	want("WWW.bank.example.com:80", "")
	want("a.press.example.com", "")
	want("press.example.com", "all.shop")

	set("maintenance.bank", "*.bank.example.com", false)
	want("www.bank.example.com", "maintenance.bank")
	set("web.bank", "www.bank.example.com", false)
	want("www.bank.example.com", "web.bank")
	b.Remove("blogs.press")
	want("a.press.example.com", "all.shop")
}
