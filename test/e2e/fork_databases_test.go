package e2e

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// A forkedStore says how to keep numbers in an app of the project shop. Each command prints one line.
type forkedStore struct {
	client       string // the arguments of ltc, which take the project
	write, count string // take a number; count prints how many aren't higher
}

const (
	insertNumber = "CREATE TABLE IF NOT EXISTS numbers (n int); INSERT INTO numbers VALUES (%d); SELECT 1;"
	countNumbers = "SELECT count(*) FROM numbers WHERE n <= %d;"
)

var forkedStores = []forkedStore{
	{"database shell postgres.%s -- -qAt -v ON_ERROR_STOP=1", insertNumber, countNumbers},
	{"database shell mariadb.%s -- -Nn", insertNumber, countNumbers},
	{"database shell redis.%s", "ZADD numbers %d %[1]d", "ZCOUNT numbers 1 %d"},
	{"exec sqlite.%s -- sqlite3 -bail /data/db", insertNumber, countNumbers},
}

// TestForksOfDatabases makes $LATTICE_TEST_FORKS forks of busy databases, or 2. Then it lets a fork sleep, and others try to get out.
func TestForksOfDatabases(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	forks, err := strconv.Atoi(cmp.Or(os.Getenv("LATTICE_TEST_FORKS"), "2"))
	python, pythonErr := testlab.FlaskImage()
	sqlite, sqliteErr := testlab.SQLiteImage()
	if err := errors.Join(err, pythonErr, sqliteErr); err != nil {
		t.Fatal(err)
	}

	l := newLab(t, "a", "outside")
	a := l.host("a")
	running := a.up()
	a.bring("cluster/python", python)
	a.bring("cluster/sqlite", sqlite)
	a.ltc("volume", "set", "--project", "shop", "--snapshots", "on")
	for _, e := range engines()[:3] {
		image, err := testlab.DatabaseImage(e.server)
		if err != nil {
			t.Fatal(err)
		}
		a.bring("cluster/"+e.name, image)
		a.ltc("service", "create", e.name+".shop", e.name, "--image", "cluster/"+e.name)
	}

	a.script(a.dir, `ltc create sqlite.shop cluster/sqlite --no-check --no-routes --volume data:/data -- sleep 9999
		ltc exec sqlite.shop -- sqlite3 /data/db 'PRAGMA journal_mode = WAL'`)
	t.Run("under writes", a.on(func(a *host) { a.forkUnderWrites(forks) }))
	t.Run("asleep", a.on((*host).forkSleepsAndWakes))
	t.Run("confined", a.on(func(a *host) { a.forksReachNobody(l.host("outside"), running) }))
}

// keepWritingNumbers writes 1, 2 and so on to the parent until the test ends, and returns the last number that was acknowledged.
func (h *host) keepWritingNumbers(s forkedStore) *atomic.Int64 {
	cmd := h.command(h.binary, strings.Fields(fmt.Sprintf(s.client, "shop"))...)
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait() // a client that has failed stops counting
	})

	var last atomic.Int64
	go func() {
		for answers := bufio.NewScanner(out); ; time.Sleep(10 * time.Millisecond) {
			fmt.Fprintf(in, s.write+"\n", last.Load()+1)
			if !answers.Scan() || answers.Text() != "1" {
				return
			}
			last.Add(1)
		}
	}()
	return &last
}

func (h *host) askForkedStore(s forkedStore, project, commands string) string {
	h.t.Helper()
	code, out, errs := h.feed(strings.NewReader(commands+"\n"), strings.Fields(fmt.Sprintf(s.client, project))...)
	if code != 0 {
		h.t.Fatalf("%s in %s: %s", commands, project, errs)
	}
	return strings.TrimSpace(string(out))
}

func (h *host) forkUnderWrites(forks int) {
	var writers []*atomic.Int64
	for _, s := range forkedStores {
		writers = append(writers, h.keepWritingNumbers(s))
	}

	acknowledged := make([]int64, len(writers))
	for range forks {
		for i, w := range writers {
			before := w.Load()
			eventually(h.t, time.Minute, "the parent takes writes", func() string { return either(w.Load() > before, forkedStores[i].client) })
		}
		for i, w := range writers {
			acknowledged[i] = w.Load()
		}

		h.ltc("fork", "shop", "busy")
		for i, s := range forkedStores {
			if got := h.askForkedStore(s, "busy", fmt.Sprintf(s.count, acknowledged[i])); got != fmt.Sprint(acknowledged[i]) {
				h.t.Errorf("%s: the fork has %s of %d writes", s.client, got, acknowledged[i])
			}
			h.askForkedStore(s, "busy", fmt.Sprintf(s.write, 1_000_000))
		}
		h.ltc("fork", "remove", "busy", "--force")
	}

	for _, s := range forkedStores {
		ofForks := strings.NewReplacer("<=", "=", " 1 ", " 1000000 ").Replace(fmt.Sprintf(s.count, 1_000_000))
		if got := h.askForkedStore(s, "shop", ofForks); got != "0" {
			h.t.Errorf("%s: the parent has %s writes of its forks", s.client, got)
		}
	}
	h.t.Logf("the last of %d forks had %v writes", forks, acknowledged)
}

// forkSleepsAndWakes uses a parent that never sleeps, and whose commits would wait for a standby after a restart.
func (h *host) forkSleepsAndWakes() {
	h.script(h.dir, "for name in mariadb redis sqlite; do ltc stop $name.shop; done; ltc database bind web.shop postgres.shop")
	h.ltc("create", "web.shop", "cluster/python", "--sleep-mode", "never", "--", "python", "-c", testlab.VisitsApp)
	h.askForkedStore(forkedStores[0], "shop", "ALTER SYSTEM SET synchronous_standby_names = 'standby';")

	var f app.ForkStatus
	if err := json.Unmarshal([]byte(h.ltc("fork", "shop", "idle", "-o", "json")), &f); err != nil {
		h.t.Fatal(err)
	}
	visit := fmt.Sprintf("curl -fsS -u %s:%s %s", app.ForkUser, f.Password, f.URLs[0])
	first := h.script(h.dir, visit)
	has(h.t, h.ltc("exec", "web.idle", "--", "cat", "/proc/1/oom_score_adj"), "1000")

	h.ltc("update", "--project", "idle", "--sleep-after", "1s")
	h.asleep("postgres.idle")
	before := h.asleep("web.idle").Sleep
	if swapKB, _ := testlab.ReadNumber("/proc/meminfo", "SwapTotal:"); swapKB == 0 && !before.Stop {
		h.t.Error("the fork keeps its memory")
	}

	code, _, err := h.get("web-idle."+domain, "/")
	if after := h.asleep("web.idle").Sleep; code != 401 || !after.Since.Equal(before.Since) {
		h.t.Errorf("without the password: got %d and %v, and then %+v", code, err, after)
	}
	if second := h.script(h.dir, visit); first != "1" || second != "2" {
		h.t.Errorf("the visits have the numbers %s and %s", first, second)
	}
	h.ltc("fork", "remove", "idle", "--force")
}
