package e2e

import (
	"strings"
	"testing"

	"lattice/test/tier"
)

// An app whose migration fails keeps its old version, and changes when the migration works.
func TestMigration(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	h := newLab(t, "brain").host("brain")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	h.up()
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")

	file := func(version, code string) string {
		return h.write("shop/compose.yaml", strings.NewReplacer("VERSION", version, "CODE", code).Replace(`
services:
  web:
    image: lattice/hello
    environment: {COLOUR: VERSION}
    ports: ["8080"]
    depends_on:
      migrate: {condition: service_completed_successfully}
  db:
    image: lattice/hello
  migrate:
    image: 10.99.0.1:5000/box:1
    command: until echo | nc db 8080; do sleep 0.1; done && echo to VERSION && exit CODE
    depends_on: [db]
  seed:
    image: 10.99.0.1:5000/box:1
    command: echo seeded
`))
	}

	errs := h.fails(14, "apply", "-f", file("red", "3"))
	has(t, errs, "to red", `service "migrate" didn't complete successfully: exit 3`)
	if web := h.status("web.shop"); !web.App.Stopped {
		t.Errorf("web was started in spite of the failure: %+v", web)
	}

	has(t, h.ltc("apply", "-f", file("red", "0")), "migrate.shop updated")
	h.mustGet("web-shop."+domain, "/")
	if seed := h.status("seed.shop").Instances; len(seed) != 1 || !seed[0].Succeeded() {
		t.Errorf("got %+v", seed)
	}

	h.fails(14, "apply", "-f", file("blue", "3"))
	if web := h.status("web.shop"); web.App.Revision != 1 || web.App.Env["COLOUR"] != "red" {
		t.Errorf("the old version was changed: %+v", web.App)
	}
	h.mustGet("web-shop."+domain, "/")
	has(t, h.ltc("apply", "-f", file("blue", "0")), "web.shop updated: revision 2.")
	has(t, h.ltc("compose", "-p", "shop", "logs", "--tail", "1", "migrate"), "to blue")
	h.ltc("compose", "-p", "shop", "down")
	if out := h.ltc("list", "-q"); strings.Contains(out, ".shop") {
		t.Errorf("down has left %s", out)
	}
}
