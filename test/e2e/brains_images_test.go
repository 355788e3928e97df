package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/node/config"
	"lattice/test/tier"
)

// No cell has ever had the image or the config file, and the brain that received them is gone.
func TestPushOutlivesTheLeader(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	l := newLab(t, "m1", "m2", "m3", "c1")
	first := l.host("m1")
	second := l.host("m2")
	cell := l.host("c1")
	leader := first.start("brain")
	first.waitReady(leader)

	for _, h := range l.hosts[1:3] {
		names := config.Names{Brain: "brain-" + h.name} // all hosts have the same host name
		if err := errors.Join(os.MkdirAll(h.data(), 0o700), names.Save(h.data())); err != nil {
			t.Fatal(err)
		}
		h.waitReady(h.start("brain", "--join", first.addr, "--token-file", h.write("token", first.ltc("token", "create", "--brain"))))
	}

	eventually(t, long, "three brains vote", func() string {
		out := first.ltc("brains", "--output", "json")
		return either(strings.Count(out, `"follower"`) == 2, out)
	})

	token := strings.TrimSpace(first.ltc("token"))
	source := first.folder("source", map[string]string{"web.yaml": `
name: web
image: cluster/box:1
command: [/bin/busybox, httpd, -f, -p, "8080", -h, /site]
config_files: [{path: /site/index.html, content: hello}]
`})

	first.bring("box:1", boxImage(t))
	first.ltc("apply", "-f", filepath.Join(source, "web.yaml"), "--no-wait")
	first.setPort("down")
	leader.kill()

	cell.waitReady(cell.start("cell", "--join", second.addr, "--token", token))
	eventually(t, long, "the app runs on the new cell", func() string {
		_, body, _ := second.get("web."+domain, "/")
		_, out, errs := second.lattice("explain", "web")
		return either(body == "hello", out+errs)
	})
}
