package clustertest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/node/brain"
	"lattice/node/config"
	"lattice/node/replica/backup"
	"lattice/node/replica/state"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// browserCall sends a browser's request to one brain, and returns the status, or 0, and the token of a new session.
func browserCall(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, method, body, session string) (int, string) {
	req, _ := http.NewRequestWithContext(t.Context(), method, "https://"+n.API+"/api/v1/session", strings.NewReader(body))
	req.Header.Set("X-Lattice", "1")
	req.Header.Set("Authorization", "Bearer "+session)
	resp, err := c.ClientOf(n).Transport().RoundTrip(req)
	if err != nil {
		return 0, ""
	}
	defer resp.Body.Close()

	var out api.LoginSession
	_ = json.NewDecoder(resp.Body).Decode(&out) // only the response to a login has a token
	return resp.StatusCode, out.Token
}

func browserLogin(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, token string) string {
	t.Helper()
	status, session := browserCall(t, c, n, http.MethodPost, fmt.Sprintf(`{"token": %q}`, token), "")
	if session == "" {
		t.Fatalf("log in: got status %d", status)
	}
	return session
}

// setDomain gives a brain the option --domain for its next start.
func setDomain(n *clustertest.Node, domain string) {
	n.Config.Domain = domain
	n.Config.Settings = slices.Clone(n.Config.Settings)
	i := slices.IndexFunc(n.Config.Settings, func(s config.Setting) bool { return s.Key == "domain" })
	n.Config.Settings[i] = config.Setting{Key: "domain", Value: domain, Origin: "flag --domain"}
}

func TestSettingsAndLoginsOutlastTheLeader(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.New(t)
	viewer := addUser(t, c, "viewer", "shop")
	kept := browserLogin(t, c, c.Brain, viewer.token)
	ended := browserLogin(t, c, c.Brain, c.Ready.Token)
	b := c.AddBrain("brain-b", "--domain", "ignored.lab")
	c.AddBrain("brain-c")
	c.WaitVoters(3)

	first, err := c.Info(t.Context())
	if status, _ := browserCall(t, c, b, http.MethodDelete, "", ended); err != nil || status != http.StatusNoContent {
		t.Fatalf("log out: got %d, %v", status, err)
	}

	hasDomain := func(domain string) {
		t.Helper()
		for _, n := range c.BrainNodes() {
			c.Wait(n.Name+" knows the domain "+domain+" and the admin token", func() bool {
				got, _ := brain.Access(*n.Config)
				return got.Domain == domain && got.Token == c.Ready.Token && got.CA == c.Ready.CA
			})
		}
	}
	hasDomain(c.Ready.Domain)

	old := c.Leader()
	old.PowerOff()
	c.Leader()

	now, err := c.Info(t.Context())
	if err != nil || now.Domain != c.Ready.Domain || now.AppsCA != first.AppsCA || now.SSH.HostKey != first.SSH.HostKey {
		t.Errorf("after a failover: got %+v, %v, want %+v", now, err, first)
	}

	old.Start()
	c.WaitVoters(3)
	for _, n := range c.BrainNodes() {
		for session, want := range map[string]int{kept: http.StatusOK, ended: http.StatusUnauthorized} {
			c.Wait(fmt.Sprint(n.Name, " answers a login with ", want), func() bool {
				got, _ := browserCall(t, c, n, http.MethodGet, "", session)
				return got == want
			})
		}
	}

	standby := c.Standbys()[0]
	standby.Stop()
	setDomain(standby, "new.lab")
	standby.Start()
	hasDomain("new.lab")
	c.WaitVoters(3)
	c.Leader().Stop()
	c.Wait("the next leader has the new domain", func() bool {
		now, _ := c.Info(t.Context())
		return now.Domain == "new.lab"
	})
}

func TestBrainThatLostItsDirectory(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.New(t)
	var alone bytes.Buffer
	if _, err := backup.Write(t.Context(), *c.Brain.Config, "test", true, &alone); err != nil {
		t.Fatal(err)
	}

	b := c.AddBrain("brain-b", "--domain", "ignored.lab")
	c.Wait("the cluster knows its options", func() bool {
		saved, _ := state.ReadCopy(filepath.Join(b.DataDir, "brain"))
		settings, _ := state.ReadSettings(saved)
		return len(settings.Brains) == 2
	})
	b.Stop()
	setDomain(b, "new.lab")
	b.Start()
	c.Wait("it has changed the domain", func() bool {
		now, _ := c.Info(t.Context())
		return now.Domain == "new.lab"
	})
	b.Stop()
	if err := os.RemoveAll(filepath.Join(b.DataDir, "brain")); err != nil {
		t.Fatal(err)
	}

	installed := *b.Config // a service forgets how it has joined
	installed.Join = ""
	installed.Token = ""
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	err := brain.Run(ctx, installed, nil, nil, "test", slog.New(slog.DiscardHandler), func(brain.Ready) { stop() })
	if !strings.Contains(fmt.Sprint(err), "ltc brain remove brain-b") {
		t.Errorf("start it without its directory: got %v", err)
	}

	removeBrain(t, c, b)
	waitSingle(c, c.Brain)
	b = c.AddBrain("brain-b")
	c.Wait("the new brain has the domain that the old one set", func() bool {
		saved, _ := state.ReadCopy(filepath.Join(b.DataDir, "brain"))
		settings, _ := state.ReadSettings(saved)
		options, known := settings.Brains[b.Name]
		return known && options["domain"] == "" && settings.Cluster["domain"] == "new.lab"
	})

	c.Brain.Stop()
	if _, err := backup.Restore(c.Brain.Config.Common, &alone, true); err != nil {
		t.Fatal(err)
	}
	c.Brain.Start()
	c.Wait("a brain that is newer than the backup steps down", func() bool { return brain.IsRemoved(b.Config.Common) })
}

func TestBackupsOfSeveralBrains(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.New(t)
	c.AddCell("a")
	b, third := c.AddBrain("brain-b"), c.AddBrain("brain-c")
	c.WaitVoters(3)
	c.Create("web", 1, app.Spec{})
	before := containers(c, "web")
	login := browserLogin(t, c, b, c.Ready.Token)

	save := func(n *clustertest.Node) []byte {
		t.Helper()
		var file bytes.Buffer
		if info, err := backup.Write(t.Context(), *n.Config, "test", true, &file); err != nil || len(info.MissingImages) > 0 {
			t.Fatalf("back up %s: %+v, %v", n.Name, info, err)
		}
		return file.Bytes()
	}

	running := save(third)
	b.Stop()
	c.Leader()
	if _, err := backup.Restore(b.Config.Common, bytes.NewReader(running), false); !errors.Is(err, app.ErrExists) {
		t.Errorf("a restore without --force: got %v", err)
	}
	if _, err := backup.Restore(b.Config.Common, bytes.NewReader(running), true); !strings.Contains(fmt.Sprint(err), "split it in two") {
		t.Errorf("a restore while the others have a leader: got %v", err)
	}

	wiped := config.Common{DataDir: t.TempDir()}
	if _, err := backup.Restore(wiped, bytes.NewReader(running), false); !strings.Contains(fmt.Sprint(err), "ltc brain remove brain-b") {
		t.Errorf("a restore in the place of a brain that has lost its disk: got %v", err)
	}

	c.Brain.Stop()
	third.Stop()
	if done, err := backup.Restore(wiped, bytes.NewReader(save(third)), false); err != nil || done.Apps != 1 {
		t.Errorf("the backup of a stopped brain: got %+v, %v", done, err)
	}

	if _, err := backup.Restore(b.Config.Common, bytes.NewReader(running), true); err != nil {
		t.Fatal(err)
	}
	b.Start()
	c.WaitVoters(1)
	c.WaitAlive("a")
	c.Wait("the cell has reported its instance", func() bool { return maps.Equal(containers(c, "web"), before) })
	info, err := c.Info(t.Context())
	if status, _ := browserCall(t, c, b, http.MethodGet, "", login); status != http.StatusUnauthorized || info.Domain != c.Ready.Domain {
		t.Errorf("got status %d for a login from before the restore, and %+v, %v", status, info, err)
	}
	c.AddBrain("brain-d")
	c.Create("more", 1, app.Spec{})
}

func TestCellsOutlastTheLossOfTheStore(t *testing.T) {
	clustertest.Virtual(t, testCellsOutlastTheLossOfTheStore)
}

func testCellsOutlastTheLossOfTheStore(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.Create("web", 1, app.Spec{})
	before := containers(c, "web")
	c.Brain.Stop()
	if err := os.Remove(filepath.Join(c.Brain.DataDir, "brain", brain.StoreFile)); err != nil {
		t.Fatal(err)
	}

	c.Brain.Start()
	c.WaitAlive("a")
	c.Wait("the app can be adopted", func() bool {
		_, err := c.AdoptStrays(t.Context(), "web")
		return err == nil
	})
	c.Wait("it has its container", func() bool { return maps.Equal(containers(c, "web"), before) })
}
