package clustertest_test

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/internal/table"
	"lattice/store"
	"lattice/store/storetest"
	"lattice/test/clustertest"
)

// TestDamagedFilesDontAffectOthers damages one of each setting and record while the processes are
// down: everything else works when they are back, the damaged ones are reported, and no instance is
// stopped.
func TestDamagedFilesDontAffectOthers(t *testing.T) {
	clustertest.Virtual(t, testDamagedFilesDontAffectOthers)
}

func testDamagedFilesDontAffectOthers(t *testing.T) {
	certificates := t.TempDir()
	write := func(path, text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	c := clustertest.New(t, "--tls-dir", certificates)
	cell := c.AddCell("a", "--router", "--tls-dir", certificates)
	for _, name := range []string{"web", "lost", "cellular", "good"} {
		c.Create(name, 1, app.Spec{})
	}

	for _, name := range []string{"ann", "bob"} {
		if _, err := c.AddUser(t.Context(), api.UserRequest{Name: name, Role: "viewer"}); err != nil {
			t.Fatal(err)
		}
	}

	all := func() map[string]string {
		guids := map[string]string{}
		for _, name := range []string{"web", "lost", "cellular", "good"} {
			maps.Copy(guids, containers(c, name))
		}
		return guids
	}
	before := all()
	record := c.Status("cellular").Instances[0].ID + ".json"

	c.Brain.Stop()
	cell.Stop()
	data := filepath.Join(c.Brain.DataDir, "brain")
	storetest.Damage(t, filepath.Join(data, "brain.db"), "apps/web", "apps/lost", "revisions/lost/*", "users/ann", "trust/ca", "trust/admin")
	db := must(store.Open(filepath.Join(data, "brain.db")))(t)
	if err := errors.Join(db.Write(table.Batch{"ssh-keys/bad": []byte("3"), "registries/bad.lan": []byte("3")}), db.Close()); err != nil {
		t.Fatal(err)
	}
	write(filepath.Join(certificates, "shop.crt"), "no certificate")
	write(filepath.Join(cell.DataDir, "cell", "instances", record), "{")
	c.Brain.Start()
	cell.Start()

	c.WaitRunning("web", 1)
	c.WaitRunning("cellular", 1)
	c.WaitRunning("good", 1)
	c.Wait("the lost app can be adopted", func() bool {
		_, err := c.AdoptStrays(t.Context(), "lost")
		return err == nil
	})
	c.WaitRunning("lost", 1)
	if now := all(); !maps.Equal(now, before) {
		t.Errorf("got the containers %v, want those from before, %v", now, before)
	}
	if list, err := c.Users(t.Context()); err != nil || !slices.ContainsFunc(list, func(u api.UserStatus) bool { return u.Name == "bob" }) {
		t.Errorf("the other user is lost, too: %v, %v", list, err)
	}

	findings, err := c.Diagnose(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		"record of web in apps", "'ltc cluster adopt lost'", "user ann can't be read", "SSH key", "registry bad.lan", "shop.crt",
	} {
		if !slices.ContainsFunc(findings, func(f app.Finding) bool {
			return f.State == app.FindingWarning && strings.Contains(f.Message, want)
		}) {
			t.Errorf("no finding says %q: %+v", want, findings)
		}
		c.Wait("there is an event with "+want, func() bool { return hasEvent(t, c, app.EventBrainWarning, want) })
	}
	c.Wait("there is an event about the certificate on the cell", func() bool { return hasEvent(t, c, app.EventCellWarning, "shop.crt") })
}

func hasEvent(t *testing.T, c *clustertest.Cluster, kind, text string) bool {
	t.Helper()
	found := false
	err := c.Events(context.Background(), app.EventQuery{Kind: kind, Limit: -1}, false, func(e app.Event) error {
		found = found || strings.Contains(e.Message, text)
		return nil
	})
	return err == nil && found
}
