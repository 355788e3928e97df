package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"lattice/test/tier"
)

// countInTwo writes each number to one volume and then to the other, without end.
const countInTwo = `trap 'exit 0' TERM; i=0; while :; do i=$((i+1)); echo $i >>/a/count; echo $i >>/b/count; sleep 0.001; done`

// convertingService is a Compose file whose version 2 converts the data for longer than its health check allows, version 3 gives up
// halfway, and version 4 fails before it writes.
const convertingService = `services:
  db:
    image: 10.99.0.1:5000/box:1
    environment: {V: "%d"}
    init: true
    volumes: [data:/data]
    x-lattice: {volumes: {snapshots: true}}
    healthcheck: {test: [CMD, cat, /tmp/up], interval: 1s, retries: 2}
    command:
      - sh
      - -c
      - |
        case $$V in
        2) echo half >/data/schema; for i in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15; do echo converting; sleep 1; done;;
        3) echo half >/data/schema; exit 1;;
        4) exit 1;;
        esac
        echo $$V >/data/schema; echo >/tmp/up; exec sleep 9999
volumes:
  data:
`

// TestSnapshotsAndSafeUpdates uses the commands as they are printed, with real containers.
func TestSnapshotsAndSafeUpdates(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	l := newLab(t, "brain")
	h := l.host("brain")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	h.waitReady(h.start("up"))
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	box := []string{"10.99.0.1:5000/box:1", "--no-routes", "--no-check", "-v", "a:/a", "-v", "b:/b", "--", "sh", "-c"}

	h.ltc(append(append([]string{"create", "count"}, box...), countInTwo)...)
	h.ltc("volumes", "set", "count", "--snapshots", "on")
	name := regexp.MustCompile(`\w+-manual`).FindString(h.ltc("volumes", "snapshot", "count"))
	for _, volume := range []string{"a", "b"} {
		h.ltc("volumes", "rollback", "count/"+volume+"/0", name, "--as", "copy/"+volume+"/0")
	}

	h.ltc(append(append([]string{"create", "copy"}, box...), "exec sleep 9999")...)
	lines := func(file string) int {
		n, _ := strconv.Atoi(strings.TrimSpace(h.ltc("exec", "copy", "--", "sh", "-c", "wc -l <"+file)))
		return n
	}

	if a, b := lines("/a/count"), lines("/b/count"); a == 0 || a < b || a > b+2 { // a restart may have left one behind
		t.Errorf("the snapshots have %d and %d numbers", a, b)
	}

	h.ltc("volumes", "rollback", "count", "latest")
	if got := h.ltc("volumes", "snapshots", "count"); strings.Count(got, "replaced") < 2 {
		t.Errorf("the rollback hasn't kept what it has replaced:\n%s", got)
	}

	h.ltc("volumes", "snapshots", "remove", "count", name)
	h.ltc("stop", "count")

	file := filepath.Join(t.TempDir(), "compose.yaml")
	up := func(version int) (ok bool, output string) {
		if err := os.WriteFile(file, fmt.Appendf(nil, convertingService, version), 0o600); err != nil {
			t.Fatal(err)
		}
		code, stdout, stderr := h.lattice("compose", "-p", "shop", "-f", file, "up", "-d", "--wait")
		t.Logf("version %d:\n%s%s", version, stdout, stderr)
		return code == 0, stdout + stderr
	}

	serves := func(schema string) {
		t.Helper()
		eventually(t, 2*time.Minute, "it has the schema "+schema, func() string {
			if _, got, why := h.lattice("exec", "db.shop", "--", "cat", "/tmp/up", "/data/schema"); got != "\n"+schema+"\n" {
				return got + why
			}
			return ""
		})
	}

	up(1)
	serves("1")
	if ok, output := up(2); !ok {
		t.Fatalf("the update was given up while it was at work:\n%s", output)
	}

	serves("2")
	ok, output := up(3)
	advice := regexp.MustCompile(`'ltc (rollback \S+ --restore-data)'`).FindStringSubmatch(output)
	if ok || advice == nil {
		t.Fatalf("the failed update doesn't offer to restore the data:\n%s", output)
	}

	t.Log(h.ltc("status", "db.shop"), h.ltc(strings.Fields(advice[1])...))
	serves("2")
	if ok, output := up(4); ok || strings.Contains(output, "changed") {
		t.Errorf("an update that has written nothing:\n%s", output)
	}
	serves("2")
}
