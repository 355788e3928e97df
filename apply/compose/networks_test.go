package compose_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestPorts(t *testing.T) {
	for _, c := range []struct{ ports, routes, note, unsupported string }{
		{ports: `"80"`, routes: "auto:80,per-instance"},
		{ports: `"5432:5432", "8080:80/tcp"`, routes: "5432:5432 8080:80"},
		{ports: `"3000-3002:4000-4002"`, routes: "3000:4000 3001:4001 3002:4002"},
		{ports: `"8000-8010:80"`, routes: "8000-8010:80,per-instance"},
		{ports: `{target: 80, published: "8080", mode: host}, {target: 81}`, routes: "8080:80 auto:81,per-instance"},
		{ports: `"0.0.0.0:8080:80", "[::]:8080:80", "8080:80"`, routes: "0.0.0.0:8080:80"},
		{ports: `"127.0.0.1:5432:5432", "[::1]:5432:5432"`, routes: "127.0.0.1:5432:5432 [::1]:5432:5432"},
		{ports: `"10.0.0.1:53:5353/udp"`, routes: "10.0.0.1:53:5353/udp"},
		{ports: `"53:53", "53:53/udp"`, routes: "53:53 53:53/udp"},
		{ports: `"53/udp"`, routes: "auto:53/udp,per-instance"},
		{ports: `"80:80", "10000-20000:10000-20000/udp", "10000:10000"`, routes: "80:80 10000-20000:10000-20000/udp 10000:10000"},
		{ports: `"127.0.0.1:3000-3016:4000-4016", "3017:4017"`, routes: "127.0.0.1:3000-3016:4000-4016 3017:4017"},
		{ports: `"3010-3029:4010-4029", "3000-3019:4000-4019"`, routes: "3000-3029:4000-4029"},
		{ports: `"7000-7099"`, routes: "auto:7000-7099,per-instance"},
		{ports: `"53:53/sctp"`, unsupported: "ports 53/sctp: only TCP and UDP ports"},
	} {
		p, err := load(t, "services: {web: {image: x, expose: [9000/udp], ports: ["+c.ports+"]}}", nil)
		if err != nil {
			t.Errorf("%s: %v", c.ports, err)
			continue
		}

		var routes []string
		for _, r := range p.Specs[0].App.PortRoutes {
			routes = append(routes, r.String())
		}

		notes := strings.Join(p.Notes, "\n")
		unsupported := strings.Join(p.Unsupported, "\n")
		got := strings.Join(routes, " ")
		if got != c.routes || !strings.Contains(notes, c.note) || !strings.Contains(unsupported, c.unsupported) ||
			(notes == "") != (c.note == "") || (unsupported == "") != (c.unsupported == "") {
			t.Errorf("%s: got routes %q, notes %q, unsupported %q", c.ports, got, notes, unsupported)
		}
	}
}

func TestNetworkModes(t *testing.T) {
	p, err := load(t, `
services:
  gluetun: {image: x, container_name: vpn, ports: ["8080:8080"]}
  torrent: {image: x, network_mode: "service:gluetun"}
  indexer: {image: x, network_mode: "container:vpn"}
  helper: {image: x, network_mode: "service:torrent"}
  home: {image: x, network_mode: host}
  addon: {image: x, network_mode: "service:home"}
  alone: {image: x, network_mode: none}
`, nil)
	if err != nil || len(p.Notes)+len(p.Unsupported) > 0 {
		t.Fatalf("got %v, notes %q, unsupported %q", err, p.Notes, p.Unsupported)
	}

	got := map[string]string{}
	for _, s := range p.Specs {
		got[s.App.Name] = fmt.Sprint(s.App.NetworkOf, s.App.HostNetwork, s.App.NoNetwork)
		if err := s.App.Validate(); err != nil {
			t.Error(err)
		}
	}

	want := map[string]string{
		"gluetun": "false false", "torrent": "gluetunfalse false", "indexer": "gluetunfalse false", "helper": "gluetunfalse false",
		"home": "true false", "addon": "true false", "alone": "false true",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAliases(t *testing.T) {
	p, err := load(t, `
services:
  web: {image: x, links: ["db:database", cache], networks: [back]}
  db:
    image: x
    container_name: Shop_DB
    hostname: db.shop.local
    networks: {back: {aliases: [db, postgres, shop_db]}}
  cache: {image: x, container_name: cache., network_mode: bridge}
networks: {back: {driver: bridge}}
`, nil)
	if err != nil {
		t.Fatal(err)
	}

	got := map[string]string{}
	for _, s := range p.Specs {
		got[s.App.Name] = strings.Join(s.App.Aliases, " ")
	}

	if want := map[string]string{"web": "", "cache": "", "db": "shop_db db.shop.local postgres"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}

	for _, s := range p.Specs {
		if want := map[string]string{"web": "map[database:db]"}[s.App.Name]; len(s.App.Links) > 0 != (want != "") ||
			(want != "" && fmt.Sprint(s.App.Links) != want) {
			t.Errorf("%s has the links %v, want %s", s.App.Name, s.App.Links, want)
		}
	}

	notes := []string{"service cache: the name cache. is ignored, because it can't be a host name"}
	if !slices.Equal(p.Notes, notes) || len(p.Unsupported) > 0 {
		t.Errorf("got notes %q, unsupported %q", p.Notes, p.Unsupported)
	}
}

// Other projects refer to networks by their full names.
func TestNetworks(t *testing.T) {
	p, err := load(t, `
name: shop
services:
  plain: {image: x}
  same: {image: x, networks: [default]}
  front: {image: x, networks: [web, default]}
  proxy: {image: x, networks: {web: {}, back: {aliases: [a]}}}
  old: {image: x, networks: [legacy]}
  host: {image: x, network_mode: bridge}
networks:
  web: {external: true}
  back: {driver: bridge}
  legacy: {external: {name: traefik_default}}
`, nil)
	if err != nil {
		t.Fatal(err)
	}

	got := map[string]string{}
	for _, s := range p.Specs {
		got[s.App.Name] = strings.Join(s.App.Networks, " ")
	}

	if want := map[string]string{
		"plain": "", "same": "", "front": "shop_default web", "proxy": "shop_back web", "old": "traefik_default", "host": "shop_docker0",
	}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if len(p.Notes)+len(p.Unsupported) > 0 {
		t.Errorf("got notes %q, unsupported %q", p.Notes, p.Unsupported)
	}
}
