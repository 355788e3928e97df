package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"lattice/test/tier"
)

// A container has the same rights on each cell: none of its machine's, at any address and whatever ports were chosen.
func TestContainersAreNotTheirMachines(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	l := newLab(t, "brain", "c1")
	h, c1 := l.host("brain"), l.host("c1")
	h.up("--zone", "z1", "--ssh", ":2022", "--trusted-proxies", "10.0.0.0/8")
	token := strings.TrimSpace(h.ltc("token"))
	c1.waitReady(c1.start("cell", "--zone", "z2", "--router", "--metrics", ":9123", "--layers", ":7555", "--join", h.addr, "--token", token))

	const second = "10.99.0.101" // of the brain's machine
	if out, err := h.command("ip", "addr", "add", second+"/32", "dev", "lo").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if out, err := c1.command("ip", "route", "add", second, "via", h.addr).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	h.bring("box:1", boxImage(t))
	h.ltc("create", "lan", "lattice/hello", "-R", "lan.example.com",
		"--route-option", "lan.example.com:allow=10.99.0.0/24", "--tcp-route", "0.0.0.0:5000")
	for _, zone := range []string{"z1", "z2"} {
		probe := zone + ".shop"
		h.ltc("create", probe, "cluster/box:1", "-m", "32", "--no-routes", "--no-monitor", "--zone", zone, "--", "sleep", "1d")
		eventually(t, time.Minute, "only the routers' ports are open to "+probe, func() string {
			script := fmt.Sprintf("for a in %s %s %s; do for p in 80 5000 2022 7443 7555 7946 9123; do "+
				"busybox nc -w 5 $a $p -e /bin/busybox true 2>/dev/null && echo -n \"$p \"; done; done; true", h.addr, second, c1.addr)
			_, open, errs := h.lattice("exec", probe, "--", "sh", "-c", script)
			return either(open == strings.Repeat("80 5000 ", 3), open+errs)
		})

		for _, router := range []string{h.addr, second, c1.addr} {
			_, out, errs := h.lattice("exec", probe, "--", "busybox", "wget", "-O-", "--header", "Host: lan.example.com",
				"--header", "X-Forwarded-For: 10.99.0.9", "http://"+router)
			has(t, out+errs, "403")
		}
	}

	h.ltc("create", "vpn", "lattice/hello", "--no-routes", "--tcp-route", second+":80")
	for router, want := range map[string]int{second: http.StatusOK, h.addr: http.StatusNotFound} {
		if status, body, err := c1.ask(router, "http://"+second, nil); status != want {
			t.Errorf("for a port that is only published at %s, %s answers %d %s, %v", second, router, status, body, err)
		}
	}

	if status, body, err := c1.ask(h.addr, "http://lan.example.com", nil); status != http.StatusOK {
		t.Errorf("the machine itself gets %d %s, %v", status, body, err)
	}
}

func TestComposeNetworksSeparate(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	l := newLab(t, "one")
	h := l.host("one")
	h.up()
	h.bring("box:1", boxImage(t))
	reaches := "for to in front api db " + h.addr +
		`; do busybox nc -w 5 $$to 80 -e /bin/busybox true 2>/dev/null && echo -n "$$to "; done; true`

	h.ltc("apply", "-f", h.write("shop/compose.yaml", `
x-box: &box {image: "cluster/box:1", mem_limit: 32m, init: true, command: "busybox httpd -f", expose: [80],
  healthcheck: {test: "busybox nc 127.0.0.1 80 -e /bin/busybox true"}}
services:
  front: {<<: *box, networks: [front]}
  api: {<<: *box, networks: [front, back]}
  db: {<<: *box, networks: [back]}
  migrate:
    image: cluster/box:1
    networks: [back]
    depends_on: {front: {condition: service_healthy}, api: {condition: service_healthy}, db: {condition: service_healthy}}
    command: [sh, -c, 'test "$$(`+reaches+`)" = "api db "']
  last: {<<: *box, networks: [front], depends_on: {migrate: {condition: service_completed_successfully}}}
networks: {front: {}, back: {internal: true}}
`))

	for from, want := range map[string]string{"front": "front api " + h.addr, "api": "front api db " + h.addr, "db": "api db"} {
		got := h.ltc("exec", from+".shop", "--", "sh", "-c", strings.ReplaceAll(reaches, "$$", "$"))
		if strings.TrimSpace(got) != want {
			t.Errorf("%s reaches %s, want %s", from, got, want)
		}
	}
}
