//go:build pictures

package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"lattice/test/tier"
)

// TestPicturesOfAPulledPlug records the first round of TestPullAnyPlug, for docs/tutorials/three-machines.md.
func TestPicturesOfAPulledPlug(t *testing.T) {
	tier.Manual(t, "make pictures")
	g := newGuestbook(t)
	m1, m2 := g.machines[0], g.machines[1]
	m1.ltc("compose", "-f", g.file, "up", "--detach", "--wait")
	g.grow()

	var film recording
	show := func(h *host, command string) string {
		began := time.Now()
		out, err := h.command("timeout", "120", "sh", "-c", `ltc() { "$0" "$@"; }; `+command, g.binary).Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
		film.add(command, string(out), time.Since(began))
		return string(out)
	}

	sign := "curl -sfm 2 " + floating4 + ":8080/cgi-bin/index.cgi?"
	show(m1, "ltc volume set --cluster --copies 2 --failover auto")
	g.sign("")
	show(g.client, sign+"Ada")
	show(g.client, sign+"Grace")
	v := m1.awaitProtected(g.token)
	show(m1, "ltc volumes | cut -c -80")
	began := time.Now()
	g.powerOff(g.host(v.Cell))
	film.add(": pull the plug of "+v.Cell+", which has PostgreSQL", "", time.Since(began))
	has(t, show(g.client, "until "+sign+"Linus; do sleep 0.2; done"), "Ada Grace Linus")
	show(m2, "ltc volumes | cut -c -28")
	if err := os.WriteFile(filepath.Join(os.Getenv("PICTURES"), "plug.svg"), []byte(film.svg()), 0o644); err != nil {
		t.Fatal(err)
	}
}
