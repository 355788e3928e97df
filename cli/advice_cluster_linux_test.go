package cli

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/diagnose/explain"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// A trouble is something that goes wrong, with the advice that ends it.
type trouble struct {
	name    string   // of the app
	cause   string   // commands, separated by semicolons. IMAGE and NAME are replaced
	verdict string   // part of what explain says about it
	remedy  string   // part of the suggestion that helps
	values  []string // placeholders in that suggestion, each followed by what a user would type there
}

// A user runs ltc against a cluster.
type user struct {
	t       *testing.T
	cluster *clustertest.Cluster
	env     []string
}

func newUser(t *testing.T, c *clustertest.Cluster) user {
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, []byte(c.Ready.CA), 0o600); err != nil {
		t.Fatal(err)
	}
	return user{t, c, append(os.Environ(), "LATTICE_CLI_HOME="+t.TempDir(), "LATTICE_TARGET="+c.Ready.API, "LATTICE_CA="+ca,
		"LATTICE_TOKEN="+c.Ready.Token, "LATTICE_PROJECT=", "GORACE=atexit_sleep_ms=0")}
}

// run runs a line in a shell, which must succeed.
func (u user) run(line string) string {
	u.t.Helper()
	cmd := exec.CommandContext(u.t.Context(), "sh", "-ec", strings.ReplaceAll(line, "IMAGE", clustertest.Image))
	var errs strings.Builder
	cmd.Env = u.env
	cmd.Stderr = &errs

	out, err := cmd.Output()
	if err != nil {
		u.t.Fatalf("%s: %v\n%s%s", line, err, out, &errs)
	}
	return string(out)
}

// await waits until the explanation of name satisfies a condition.
func (u user) await(name, what string, ok func(explain.Explanation) bool) (e explain.Explanation) {
	u.t.Helper()
	last := ""
	u.cluster.Wait(name+" "+what, func() bool {
		e = explain.Explanation{}
		if err := json.Unmarshal([]byte(u.run("ltc explain -o json "+name)), &e); err != nil {
			u.t.Fatal(err)
		}
		if e.Summary != last {
			u.t.Logf("%s: %s", name, e.Summary)
		}
		last = e.Summary
		return ok(e)
	})
	return e
}

// follow causes a trouble, runs every suggestion that only looks, and then the remedy, after which all must be well.
func (u user) follow(c trouble) {
	u.t.Helper()
	u.run(strings.ReplaceAll(c.cause, "NAME", c.name))
	isRemedy := func(s explain.Suggestion) bool { return strings.Contains(s.Command, c.remedy) }
	e := u.await(c.name, "has the verdict "+c.verdict+" and the suggestion "+c.remedy, func(e explain.Explanation) bool {
		return strings.Contains(e.Summary, c.verdict) && slices.ContainsFunc(e.Suggestions, isRemedy)
	})
	u.look(e)
	u.run(strings.NewReplacer(c.values...).Replace(e.Suggestions[slices.IndexFunc(e.Suggestions, isRemedy)].Command))
	u.await(c.name, "is well after "+c.remedy, func(e explain.Explanation) bool {
		return e.Healthy && !strings.Contains(e.Summary, c.verdict)
	})
}

// look runs the suggestions that change nothing.
func (u user) look(e explain.Explanation) {
	u.t.Helper()
	for _, s := range e.Suggestions {
		verb, _, _ := strings.Cut(s.Effect, " ")
		endless := strings.HasSuffix(s.Command, " -f")
		if !endless && slices.Contains([]string{"shows", "lists", "explains", "describes"}, verb) {
			u.run(s.Command)
		}
	}
}

func TestAdviceHelps(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	u := newUser(t, c)
	const create = "ltc create NAME IMAGE --no-wait "

	for _, c := range []trouble{
		{"stopped", create + "; ltc stop NAME", "is stopped", "start", nil},
		{"none", create + "-i 0", "0 instances", "scale", nil},
		{"large", create + "-m 900G", "no cell can run", "update large -m", nil},
		{"crowded", "ltc remove large --force;" + create + "-i 3 --one-per-cell", "no cell can run", "scale", nil},
		{"typo", create + "-- nothing", "can't start", "--image-command", nil},
		{"other-typo", create + "-- nothing", "can't start", "COMMAND", []string{"COMMAND ARGS…", "serve"}},
		{"worker", create + "-- sleep", "is starting", "--no-check", nil},
		{"job", create + "--no-check -- exit 0", "has to keep running", "--restart on-failure", nil},
		{"unready", create + "--readiness-command 'exit 1'", "gets no requests", "--no-readiness", nil},
		{"canary", "ltc create NAME IMAGE -i 2; ltc update NAME -e A=b --strategy canary", "canary is running", "--promote", nil},
		{"bad-canary", "ltc create NAME IMAGE -i 2; ltc update NAME -e A=b --strategy canary", "canary is running", "rollback", nil},
		{"drained", "ltc cell drain local --no-wait;" + create, "no cell can run", "undrain", nil},
	} {
		u.follow(c)
	}
}

func TestAdviceOnVolumesHelps(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	c.SetTunnels(true)
	a := c.AddCell("a")
	u := newUser(t, c)
	u.run("ltc create db IMAGE -v data:/data; ltc create old IMAGE -v data:/data")
	c.AddCell("b")
	u.follow(trouble{"db", "ltc cell drain a --no-wait; ltc stop NAME; ltc start NAME --no-wait",
		"has its volume", "move db/data/0 --to b", nil})
	u.run("ltc cell undrain a")
	c.WaitRunning("old", 1)

	before := c.Status("old").Instances[0].Since
	a.PowerOff()
	e := u.await("old", "waits for its cell", func(e explain.Explanation) bool { return strings.Contains(e.Summary, "which is gone") })
	if i := slices.IndexFunc(e.Suggestions, func(s explain.Suggestion) bool { return strings.Contains(s.Command, "move") }); i >= 0 {
		t.Errorf("a volume can't be moved off a dead cell, but the advice is %q", e.Suggestions[i].Command)
	}
	if in := c.Status("old").Instances[0]; in.State != app.Unclaimed || !in.Since.After(before) {
		t.Errorf("the instance is %s since %v, but it was running at %v", in.State, in.Since, before)
	}
	u.look(e)
	_, command, _ := strings.Cut(e.Summary, "'")
	command, _, _ = strings.Cut(command, "'")
	u.run(command + " --force") // on a terminal it asks
	c.WaitRunning("old", 1)
}

func TestWhatKeepsFailingIsReported(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	backups := filepath.Join(t.TempDir(), "backups")
	c := clustertest.NewWithCell(t, "--volume-backups", backups)
	u := newUser(t, c)

	reported := func(command string, want ...string) {
		t.Helper()
		out := u.run(command + " || true")
		for _, text := range want {
			if !strings.Contains(out, text) {
				t.Errorf("%s doesn't say %q:\n%s", command, text, out)
			}
		}
	}

	c.SetPassphrase()
	u.run("ltc create db.shop IMAGE -v data:/data; rm -rf " + backups + "; touch " + backups)
	u.run("ltc volume backup db.shop --every '@every 1s'; ltc schedule add report.shop '@every 1s' IMAGE -- exit 3")
	u.look(u.await("report.shop", "fails", func(e explain.Explanation) bool { return !e.Healthy }))
	e := u.await("db.shop", "has no backups", func(e explain.Explanation) bool { return strings.Contains(e.Summary, "can't back up") })
	reported("ltc doctor", "can't back up the volume db.shop/data/0", "can't run the schedule report.shop")
	reported("ltc events -n -1", "volume.backup_failed", "task.failed")
	reported("LATTICE_TOKEN=$(ltc user add ann --project shop -q) ltc doctor", "db.shop/data/0", "report.shop")
	reported("LATTICE_TOKEN=$(ltc user add bob --project blog -q) ltc doctor", "nothing keeps failing")

	u.run("ltc schedule remove report.shop; rm " + backups + "; mkdir " + backups + "; " + e.Suggestions[0].Command)
	u.await("db.shop", "is backed up again", func(e explain.Explanation) bool { return e.Healthy })
	reported("ltc doctor", "nothing keeps failing")
}
