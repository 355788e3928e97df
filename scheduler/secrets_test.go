package scheduler_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/store/storetest"
)

func TestSecrets(t *testing.T) {
	g := newFakeMembers(aliveCell("a", 1024))
	s := start(t, storetest.Open(t), g, 0)
	ctx := asAdmin(t)
	set := func(name, version string) (changed bool, apps []string) {
		t.Helper()
		changed, apps, err := s.SetSecret(ctx, app.StoredSecret{Name: name, Version: version, Encrypted: []byte(name + version)}, false)
		if err != nil {
			t.Fatal(err)
		}
		return changed, apps
	}

	versionOf := func(name string) string {
		t.Helper()
		st, err := s.Status(name)
		if err != nil {
			t.Fatal(err)
		}
		return st.App.SecretVersions["key"]
	}

	web := webApp(1)
	web.Name = "web.shop"
	web.Secrets = []app.SecretFile{{Secret: "key"}}
	if _, err := s.Create(ctx, web); !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), "there is no secret key.shop") {
		t.Errorf("an app whose secret doesn't exist: %v", err)
	}
	if _, err := s.DryRunCreate(ctx, web); err != nil { // 'ltc apply --dry-run' would set the secret first
		t.Errorf("a dry run: %v", err)
	}

	set("key", "other")
	if _, err := s.Create(ctx, web); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("an app with a secret of another project: %v", err)
	}

	set("key.shop", "v1")
	if _, err := s.Create(ctx, web); err != nil {
		t.Fatal(err)
	}

	until(t, s, "it is placed", func() bool { return placedOn(s, "web.shop") == "a" })
	reportRunning(t, s, "a")

	// Only cells that run the app get its secret.
	if got, err := s.SecretOf("a", "key.shop", "v1"); err != nil || string(got.Encrypted) != "key.shopv1" {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, other := range [][3]string{{"b", "key.shop", "v1"}, {"a", "key", "other"}, {"a", "key.shop", "v2"}} {
		if _, err := s.SecretOf(other[0], other[1], other[2]); !errors.Is(err, app.ErrNotFound) {
			t.Errorf("%v: got %v", other, err)
		}
	}

	// A new value makes a new revision, the same value again doesn't.
	if changed, apps := set("key.shop", "v1"); changed || len(apps) > 0 {
		t.Errorf("the same value: %v %v", changed, apps)
	}
	if changed, apps, err := s.SetSecret(ctx, app.StoredSecret{Name: "key.shop", Version: "v2"}, true); !changed ||
		!slices.Equal(apps, []string{"web.shop"}) || err != nil || versionOf("web.shop") != "v1" {
		t.Errorf("a dry run: %v %v %v", changed, apps, err)
	}
	if changed, apps := set("key.shop", "v2"); !changed || !slices.Equal(apps, []string{"web.shop"}) || versionOf("web.shop") != "v2" {
		t.Errorf("a new value: %v %v, the app has %s", changed, apps, versionOf("web.shop"))
	}
	revisions, err := s.Revisions("web.shop")
	if err != nil || len(revisions) != 2 || revisions[0].Cause != "secret" {
		t.Errorf("got %+v, %v", revisions, err)
	}

	// An earlier revision has its secret, whatever the newest is.
	if a, err := s.Rollback(ctx, "web.shop", 1); err != nil || a.SecretVersions["key"] != "v1" {
		t.Errorf("rollback: %+v, %v", a.SecretVersions, err)
	}
	now, err := s.Status("web.shop")
	if err != nil {
		t.Fatal(err)
	}
	now.App.MemoryMB++
	if a, err := s.Update(ctx, now.App, app.RolloutOptions{}); err != nil || a.SecretVersions["key"] != "v2" {
		t.Errorf("update: %+v, %v", a.SecretVersions, err)
	}

	// An app that went back to an earlier version keeps its containers when that is set again.
	if _, err := s.Rollback(ctx, "web.shop", 1); err != nil {
		t.Fatal(err)
	}
	if changed, apps := set("key.shop", "v1"); !changed || len(apps) > 0 {
		t.Errorf("the version that the app has: %v %v", changed, apps)
	}

	if err := s.RemoveSecret(ctx, "key.shop"); !errors.Is(err, app.ErrConflict) || !strings.Contains(err.Error(), "in use by web.shop") {
		t.Errorf("remove one in use: %v", err)
	}

	now, err = s.Status("web.shop")
	if err != nil {
		t.Fatal(err)
	}

	now.App.Secrets = nil
	if _, err := s.Update(ctx, now.App, app.RolloutOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := s.RemoveSecret(ctx, "key.shop"); !errors.Is(err, app.ErrConflict) {
		t.Errorf("remove one that is needed if the rollout fails: %v", err)
	}

	until(t, s, "the rollout has ended", func() bool {
		reportRunning(t, s, "a")
		now, err := s.Status("web.shop")
		return err == nil && now.App.Rollout.Ended()
	})

	if err := s.RemoveSecret(ctx, "key.shop"); err != nil {
		t.Error(err)
	}
	if err := s.RemoveSecret(ctx, "key.shop"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("remove it again: %v", err)
	}
	if _, err := s.Rollback(ctx, "web.shop", 1); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("rollback to a revision without its secret: %v", err)
	}

	set("key.shop", "v3")
	if _, err := s.Rollback(ctx, "web.shop", 1); !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), "was deleted") {
		t.Errorf("rollback to a revision with another secret: %v", err)
	}
	if all := s.Secrets(""); len(all) != 2 || all[0].Name != "key" || len(all[0].UsedBy) != 0 {
		t.Errorf("got %+v", all)
	}
}

// Versions that nothing refers to don't pile up.
func TestOldSecretsAreDeleted(t *testing.T) {
	st := storetest.Open(t)
	s := start(t, st, newFakeMembers(aliveCell("a", 1024)), 0)
	set := func(version string) {
		t.Helper()
		if _, _, err := s.SetSecret(asAdmin(t), app.StoredSecret{Name: "key", Version: version}, false); err != nil {
			t.Fatal(err)
		}
	}

	stored := func(want string) {
		t.Helper()
		until(t, s, "the store has the versions "+want, func() bool {
			state, err := st.Load()
			if err != nil {
				t.Fatal(err)
			}
			versions := ""
			for _, v := range state.Secrets {
				versions += v.Version
			}
			return versions == want
		})
	}

	set("a")
	set("b")
	stored("b")
	web := webApp(1)
	web.Secrets = []app.SecretFile{{Secret: "key"}}
	if _, err := s.Create(asAdmin(t), web); err != nil {
		t.Fatal(err)
	}

	set("c")
	set("b") // an older revision has it already
	set("d")
	stored("bcd")
	if a, err := s.Status("web"); err != nil || a.App.SecretVersions["key"] != "d" {
		t.Errorf("got %+v, %v", a.App, err)
	}
	if err := s.Remove(asAdmin(t), "web", false); err != nil {
		t.Fatal(err)
	}
	stored("d")
}

// A task that has succeeded runs again only if it was changed, or one of its secrets.
func TestChangedTaskWithSecret(t *testing.T) {
	s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 1024)), 0)
	set := func(version string) {
		t.Helper()
		if _, _, err := s.SetSecret(asAdmin(t), app.StoredSecret{Name: "key", Version: version}, false); err != nil {
			t.Fatal(err)
		}
	}

	migrate := job("migrate", func(x *app.Task) { x.Replace, x.App.Secrets = app.ReplaceChanged, []app.SecretFile{{Secret: "key"}} })
	set("a")
	submit(t, s, migrate)
	reportAttempt(t, s, "a", attempt(t, s, "a", "migrate"), app.Completed, nil)
	until(t, s, "it has succeeded", func() bool { x, err := s.Task("migrate"); return err == nil && x.State == app.Completed && !x.Failed })
	if x, err := s.CreateTask(asAdmin(t), migrate); err != nil || x.State != app.Completed {
		t.Errorf("the same task: got %+v, %v", x, err)
	}

	set("b")
	if x, err := s.CreateTask(asAdmin(t), migrate); err != nil || x.State != app.Pending {
		t.Errorf("with another value of its secret: got %+v, %v", x, err)
	}
}
