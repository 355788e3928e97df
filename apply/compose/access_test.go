package compose_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// What restricts access shows in the app, or the file is refused.
func TestRestrictionsWorkOrAreRefused(t *testing.T) {
	const (
		refused  = "refused"
		accepted = "{"
		noURL    = `"no_routes":true`
	)
	bridge := func(option string) string {
		return "networks: {n: {driver_opts: {com.docker.network.bridge." + option + "}}}"
	}
	nfs := func(options string) string {
		return `volumes: {v: {driver_opts: {type: nfs, device: ":/d", o: "addr=nas,` + options + `"}}}`
	}
	for _, c := range []struct{ service, more, want string }{ // want is part of the app as JSON, or with ! isn't
		{"networks: [n]", "networks: {n: {internal: true}}", `"no_egress":true`},
		{"networks: [n, default]", "networks: {n: {internal: true}}", "!no_egress"},
		{"networks: [n], ports: ['80:80']", "networks: {n: {internal: true}}", "!tcp_routes"},
		{"networks: [n], ports: ['80:80']", "networks: {n: {internal: true}}", noURL},
		{"networks: [n]", bridge("enable_icc: 'false'"), refused},
		{"networks: [n]", bridge("enable_icc: 'true'"), accepted},
		{"networks: [n]", bridge("enable_ip_masquerade: 'false'"), refused},
		{"networks: [n]", bridge("host_binding_ipv4: 127.0.0.1"), refused},
		{"network_mode: none", "", `"no_network":true`},
		{"ports: ['8080:80'], expose: [9000]", "", `"ports":[80]`},
		{"ports: ['100.64.0.1:8080:80']", "", noURL},
		{"ports: ['127.0.0.1::80']", "", `"per_instance":true,"address":"127.0.0.1"`},
		{"ports: ['127.0.0.1:8080:80']", "", "!no_routes"},
		{"ports: ['100.64.0.1:8080:80', '8081:80']", "", "!no_routes"},
		{"ports: ['80'], labels: ['traefik.http.middlewares.a.basicauth.users=a:b']", "", noURL},
		{"ports: ['80'], labels: ['traefik.http.routers.a.middlewares=authelia@file']", "", noURL},
		{"ports: ['80'], deploy: {labels: {caddy_0.basic_auth.ann: hash}}", "", noURL},
		{"ports: ['80'], labels: [traefik.enable=true, org.opencontainers.image.authors=ann]", "", "!no_routes"},
		{"security_opt: ['no-new-privileges:true', 'label=disable', 'apparmor:docker-default', 'seccomp:unconfined']", "", accepted},
		{"security_opt: ['no-new-privileges'], privileged: true", "", refused},
		{"security_opt: ['seccomp=./strict.json']", "", refused},
		{"security_opt: ['apparmor:strict', 'seccomp:unconfined']", "", accepted},
		{"security_opt: ['apparmor:unconfined', 'label=type:container_runtime_t', 'systempaths=unconfined']", "", "!apparmor"},
		{"security_opt: ['label:type:strict_t']", "", refused},
		{"cap_drop: [ALL]", "", `"cap_drop":["ALL"]`},
		{"cap_drop: [ALL], privileged: true", "", refused},
		{"runtime: runsc", "", refused},
		{"umask: '0077'", "", refused},
		{"umask: '0002'", "", accepted},
		{"user: '1000:1000'", "", `"user":"1000:1000"`},
		{"read_only: true", "", `"read_only":true`},
		{"pids_limit: 20", "", `"pids_limit":20`},
		{"build: {context: ., network: none}", "", refused},
		{"tmpfs: ['/t:ro,noexec']", "", `"/t:ro,noexec"`},
		{"volumes: [{type: tmpfs, target: /t, read_only: true}]", "", `"/t:ro"`},
		{"volumes: ['/dev/sda:/dev/sda:ro']", "", `"/dev/sda:/dev/sda:r"`},
		{"volumes: [{type: bind, source: /srv, target: /s, bind: {recursive: disabled}}]", "", refused},
		{"volumes: ['v:/v']", "volumes: {v: {driver_opts: {type: none, device: /srv, o: 'bind,ro'}}}", `"read_only":true`},
		{"volumes: ['v:/v']", nfs("ro"), `"read_only":true`},
		{"volumes: ['v:/v']", nfs("sec=krb5p"), refused},
		{"secrets: [{source: s, uid: '7', mode: 0o400}]", "secrets: {s: {external: true}}", `"0400"`},
	} {
		p, err := load(t, "services: {web: {image: x, "+c.service+"}}\n"+c.more, nil)
		if err != nil {
			t.Errorf("%s: %v", c.service, err)
			continue
		}

		got := refused
		a := p.Specs[0].App
		if len(p.Unsupported) == 0 {
			data, _ := json.Marshal(a)
			got = fmt.Sprint(string(data), a.Validate())
		}

		part, absent := strings.CutPrefix(c.want, "!")
		if strings.Contains(got, part) == absent || (c.want != refused && !strings.HasSuffix(got, "<nil>")) {
			t.Errorf("%s %s: got %s %q, want %s", c.service, c.more, got, p.Unsupported, c.want)
		}
	}
}

func TestServicesWithoutACommonNetwork(t *testing.T) {
	for db, want := range map[string]string{
		"[back]":        "db true [shop_back], tool false [shop_back], web true [shop_front]",
		"[back, front]": "db false [shop_back shop_front], tool false [shop_back shop_front], web false [shop_front]",
	} {
		p, err := load(t, `
name: shop
services:
  db: {image: x, networks: `+db+`}
  tool: {image: x, network_mode: "service:db"}
  web: {image: x, networks: [front]}
networks: {front: {}, back: {}}
`, nil)
		if err != nil {
			t.Fatal(err)
		}

		var got []string
		for _, s := range p.Specs {
			got = append(got, fmt.Sprint(s.App.Name, " ", s.App.Isolated, " ", s.App.Networks))
		}

		if got := strings.Join(got, ", "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
