package clustertest_test

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
	"lattice/test/needs"
	"lattice/test/tier"
)

// These tests are about the order of a rollback's steps. PostgreSQL's own recovery runs in test/e2e.

const rewindingFile = `name: shop
services:
  db: {provider: {type: postgres, options: {image: "cluster/shop/postgres:17"}}}
  stats: {provider: {type: postgres, options: {image: "cluster/shop/postgres:17"}}}
  web:
    image: cluster/shop/web
    command: [site]
    expose: [8080]
    environment: ["SCHEMA=${WEB:-}", "FAIL=${FAIL:-}"]
    stop_grace_period: 30s
    depends_on: [db, stats]
`

// A rewindingShop runs rewindingFile. Its site writes its schema to both databases for as long as it lives, and ignores the stop signal.
type rewindingShop struct {
	*clustertest.Cluster
	t    *testing.T
	dir  string
	cell *clustertest.Node

	failsIn atomic.Value // the name of a database that can't be recovered

	mu      sync.Mutex
	files   map[string]string // of the servers that run, by app
	history []schemaChange
}

type schemaChange struct {
	database, schema string
	at               time.Time
}

func newRewindingShop(t *testing.T) *rewindingShop {
	s := &rewindingShop{Cluster: clustertest.New(t), t: t, dir: t.TempDir(), files: map[string]string{}}
	s.cell = s.AddCell("a", clustertest.WithPeerPort)
	for _, image := range []string{"cluster/shop/web", oldImage} {
		must(0, s.PushImage(image, s.Ready.Token))(t)
	}
	s.writeFile(rewindingFile)

	s.Program("/bin/sh", func(*clustertest.Process) int { return 0 })
	s.Program("sh", s.runScript(time.Now()))
	s.Program("postgres", func(p *clustertest.Process) int {
		schema, _ := os.ReadFile(rowsIn(p, dataDir)) // a new database has none
		s.locked(func() {
			s.files[p.App] = rowsIn(p, dataDir)
			s.history = append(s.history, schemaChange{p.App, string(schema), time.Now()})
		})
		defer s.locked(func() { maps.DeleteFunc(s.files, func(_, file string) bool { return file == rowsIn(p, dataDir) }) })
		return fakehost.Serve(p)
	})
	s.Program("site", s.runSite)

	must(0, s.up(map[string]string{"WEB": "old"}))(t)
	time.Sleep(2 * time.Minute)
	return s
}

func (s *rewindingShop) writeFile(content string) {
	must(0, os.WriteFile(filepath.Join(s.dir, "compose.yaml"), []byte(content), 0o600))(s.t)
}

func (s *rewindingShop) locked(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

// runScript returns the program of the template's scripts, with an archive that reaches from a time to the present.
func (s *rewindingShop) runScript(since time.Time) func(*clustertest.Process) int {
	return func(p *clustertest.Process) int {
		if strings.HasPrefix(p.Args[2], "exec sleep") {
			<-p.Stopped
			return 0
		}

		if slices.Contains(p.Args, "begin_recovery") || slices.Contains(p.Args, "recover") {
			_, _ = io.Copy(io.Discard, p) // it's of no use here
		}

		name := p.Getenv("LATTICE_APP")
		switch {
		case slices.Contains(p.Args, "archive_wal"), slices.Contains(p.Args, "list_archive"):
			const segment = "file 1 1-000000010000000000000001-"
			p.Println("server 1-00000001 16777217 1000 1000000000")
			p.Println(fmt.Sprint(segment, since.Unix(), "-1000001.base.zst"))
			p.Println(fmt.Sprint(segment, since.Unix(), "-1000001.wal.zst"))
			p.Println(fmt.Sprint(segment, time.Now().Unix(), "-1000001-", since.Unix(), "-a.span"))
		case slices.Contains(p.Args, "recover"):
			at, _ := time.Parse(time.DateTime, p.Args[len(p.Args)-1])
			if !p.Sleep(10*time.Second) || s.failsIn.Load() == name {
				return 1
			}
			_ = os.WriteFile(rowsIn(p, dataDir), []byte(s.schemaAt(name, at)), 0o600) // the test reads it
		}
		return 0
	}
}

func (s *rewindingShop) schemaAt(database string, at time.Time) (schema string) {
	s.locked(func() {
		for _, c := range s.history {
			if c.database == database && !c.at.After(at) {
				schema = c.schema
			}
		}
	})
	return schema
}

// runSite migrates the databases. The version old only creates their first schema.
func (s *rewindingShop) runSite(p *clustertest.Process) int {
	migrate := func() {
		for name, file := range s.files {
			schema := p.Getenv("SCHEMA")
			if was, _ := os.ReadFile(file); len(was) == 0 || (schema != "old" && string(was) != schema) {
				_ = os.WriteFile(file, []byte(schema), 0o600) // the test reads it
				s.history = append(s.history, schemaChange{name, schema, time.Now()})
			}
		}
	}

	time.Sleep(time.Second)
	s.locked(migrate)
	if p.Getenv("FAIL") != "" {
		return 1
	}

	p.Bind(8080)
	for {
		select {
		case <-p.Killed:
			return 0
		case <-time.After(time.Second):
			s.locked(migrate)
		}
	}
}

func (s *rewindingShop) up(env map[string]string) error {
	ctx := s.t.Context()
	engine := apply.Env{Brain: s.Client, Progress: apply.Silent{}, Force: true}
	files := must(source.Load(ctx, source.Source{Dir: s.dir, Host: "a", Env: env}))(s.t)
	defer time.Sleep(2 * time.Minute)
	return execute.New(&engine).Up(ctx, must(prepare.Files(ctx, &engine, files, plan.Options{}))(s.t))
}

// expect requires the version of the site, and the schema and the number of volumes of each database, once all has settled.
func (s *rewindingShop) expect(want string) {
	s.t.Helper()
	time.Sleep(3 * time.Minute)

	web := s.Status("web.shop")
	got := fmt.Sprint(web.RunningRevision(web.App.Revision), " ", web.App.Env["SCHEMA"])
	volumes := must(s.Volumes(s.t.Context()))(s.t)
	for _, name := range []string{"db.shop", "stats.shop"} {
		var schema []byte
		s.locked(func() { schema, _ = os.ReadFile(s.files[name]) })
		own := slices.DeleteFunc(slices.Clone(volumes), func(v app.VolumeStatus) bool { return v.App != name || v.Removing })
		got += fmt.Sprintf(", %s in %d", schema, len(own))
	}
	if got != want {
		s.t.Fatalf("got %q, want %q", got, want)
	}
}

func (s *rewindingShop) rollBackProject(only ...string) app.Release {
	return must(s.RollBackProject(s.t.Context(), app.ProjectRollback{Project: "shop", RestoreData: true, Only: only}))(s.t)
}

const (
	rewound    = "1 old, old in 2, old in 2"
	notRewound = "1 new, new in 1, new in 1"
)

func TestRollbackRewindsDatabases(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	runVirtual(t, "a project", func(t *testing.T) {
		s := newRewindingShop(t)
		must(0, s.up(map[string]string{"WEB": "new"}))(t)

		s.failsIn.Store("stats.shop")
		expectDeploy(t, s.Client, s.rollBackProject(), app.ReleaseFailed, "stats.shop runs on its unchanged data")
		s.expect(notRewound)

		s.failsIn.Store("")
		expectDeploy(t, s.Client, s.rollBackProject(), app.ReleaseSucceeded, "'ltc database rollback db.shop' returns")
		s.expect(rewound)

		must(0, s.up(map[string]string{"WEB": "newer"}))(t)
		expectDeploy(t, s.Client, s.rollBackProject("db.shop"), app.ReleaseSucceeded, "stats.shop/data-2/0 stays as it is")
		s.expect("1 old, old in 3, newer in 2")
	})

	runVirtual(t, "an app, after two failures", func(t *testing.T) {
		s := newRewindingShop(t)
		for _, version := range []string{"a", "b"} {
			if s.up(map[string]string{"WEB": version, "FAIL": "1"}) == nil {
				t.Fatal("the release has succeeded")
			}
		}
		s.expect("1 old, b in 1, b in 1")
		last := must(s.Releases(t.Context()))(t)[0]
		expectDeploy(t, s.Client, last, app.ReleaseFailed, "--restore-data' restores the data from before release 2")

		must(s.RollbackData(t.Context(), "web.shop", app.RestoreData))(t)
		s.expect(rewound)
		if _, err := s.RollbackData(t.Context(), "web.shop", app.RestoreData); !strings.Contains(fmt.Sprint(err), "already restored") {
			t.Errorf("a second restore: %v", err)
		}

		must(s.RollBackDatabase(t.Context(), "db.shop", ignoreStep))(t)
		s.expect("1 old, b in 2, old in 2")
	})

	runVirtual(t, "without the history", func(t *testing.T) {
		s := newRewindingShop(t)
		must(0, s.up(map[string]string{"WEB": "new"}))(t)
		must(s.SetDatabaseRecovery(t.Context(), "stats.shop", api.RecoverySettings{}))(t)
		if _, err := s.RollbackData(t.Context(), "web.shop", app.RestoreData); !strings.Contains(fmt.Sprint(err), "--only db.shop/data/0") {
			t.Errorf("got %v", err)
		}
		s.expect(notRewound)

		must(s.RollbackData(t.Context(), "web.shop", app.RestoreData, "db.shop/data/0"))(t)
		s.expect("1 old, old in 2, new in 1")
	})
}

func TestRollbackRewindsDatabasesWithSnapshots(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, func(t *testing.T) {
		s := newRewindingShop(t)
		turnSnapshotsOn(t, s.Cluster, "stats.shop/data/0")
		time.Sleep(time.Minute)
		s.SetPassphrase()
		must(0, s.PlanBackups(t.Context(), app.BackupScope{Project: "shop"}, app.VolumeBackupPlan{Cron: "@every 1000h"}))(t)
		must(0, s.up(map[string]string{"WEB": "new"}))(t)

		out := expectDeploy(t, s.Client, s.rollBackProject(), app.ReleaseSucceeded, "stats.shop/data/0 is back at the snapshot")
		if !strings.Contains(out, "db.shop has its data as of") || !strings.Contains(out, "It has a new backup") {
			t.Error(out)
		}
		s.expect("1 old, old in 2, old in 1")
	})
}

// snapshotStats turns snapshots on for the database stats.
func (s *rewindingShop) snapshotStats() {
	turnSnapshotsOn(s.t, s.Cluster, statsVolume)
	time.Sleep(time.Minute)
}

// loseSnapshot deletes the newest snapshot of a volume from before an update.
func (s *rewindingShop) loseSnapshot(volume string) {
	snapshot := slices.Max(snapshotNames(s.t, s.Cluster, volume, app.SnapshotUpdate))
	must(0, s.RemoveSnapshot(s.t.Context(), findVolume(s.t, s.Cluster, volume).ID, snapshot))(s.t)
	time.Sleep(10 * time.Second)
}

const statsVolume = "stats.shop/data/0"

func TestRollbackRewindsADatabaseThatHasLostItsSnapshot(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	needs.Btrfs(t)

	for name, rollBack := range map[string]func(*rewindingShop){
		"a project": func(s *rewindingShop) {
			expectDeploy(s.t, s.Client, s.rollBackProject(), app.ReleaseSucceeded, "stats.shop has its data as of")
		},
		"an app": func(s *rewindingShop) { must(s.RollbackData(s.t.Context(), "web.shop", app.RestoreData))(s.t) },
	} {
		runVirtual(t, name, func(t *testing.T) {
			s := newRewindingShop(t)
			s.snapshotStats()
			turnSnapshotsOn(t, s.Cluster, "db.shop/data/0")
			time.Sleep(time.Minute)
			must(0, s.up(map[string]string{"WEB": "new"}))(t)
			s.loseSnapshot(statsVolume)
			s.loseSnapshot("db.shop/data/0")

			rollBack(s)
			s.expect(rewound)
			if _, err := s.RollbackData(t.Context(), "web.shop", app.RestoreData); !errors.Is(err, app.ErrInvalid) {
				t.Errorf("a second restore: got %v, want a refusal", err)
			}
			s.expect(rewound)
		})
	}

	runVirtual(t, "with snapshots turned off", func(t *testing.T) {
		s := newRewindingShop(t)
		s.snapshotStats()
		must(0, s.up(map[string]string{"WEB": "new"}))(t)
		off := app.VolumeSettingsChange{Volumes: []string{findVolume(t, s.Cluster, statsVolume).ID}}
		off.Set.Snapshots = new(false)
		off.DeleteSnapshots = true
		must(0, s.ChangeVolumeSettings(t.Context(), off))(t)
		s.Wait("the volume is a directory", func() bool { return findVolume(t, s.Cluster, statsVolume).Image == nil })
		time.Sleep(2 * time.Minute)

		expectDeploy(t, s.Client, s.rollBackProject(), app.ReleaseSucceeded, "stats.shop has its data as of")
		s.expect(rewound)
	})

	runVirtual(t, "before a later snapshot", func(t *testing.T) {
		s := newRewindingShop(t)
		s.snapshotStats()
		must(0, s.up(map[string]string{"WEB": "new"}))(t)
		s.loseSnapshot(statsVolume)
		must(0, s.up(map[string]string{"WEB": "newer"}))(t)

		d := must(s.RollBackProject(t.Context(), app.ProjectRollback{Project: "shop", Release: 1, RestoreData: true}))(t)
		expectDeploy(t, s.Client, d, app.ReleaseSucceeded, "stats.shop has its data as of")
		s.expect(rewound)
	})

	runVirtual(t, "after an earlier moment", func(t *testing.T) {
		s := newRewindingShop(t)
		must(0, s.up(map[string]string{"WEB": "new"}))(t)
		s.snapshotStats()
		must(0, s.up(map[string]string{"WEB": "newer"}))(t)
		s.loseSnapshot(statsVolume)

		d := must(s.RollBackProject(t.Context(), app.ProjectRollback{Project: "shop", Release: 1, RestoreData: true}))(t)
		expectDeploy(t, s.Client, d, app.ReleaseSucceeded, "stats.shop has its data as of")
		s.expect(rewound)
	})
}

// Without its number, a plain rollback would go further back than the restore, or forward to the version that was just left.
func TestRefusedRestoreNamesExactCommands(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, func(t *testing.T) {
		ctx := t.Context()
		s := newRewindingShop(t)
		must(s.SetDatabaseRecovery(ctx, "stats.shop", api.RecoverySettings{}))(t)
		s.snapshotStats()
		must(0, s.up(map[string]string{"WEB": "good"}))(t)
		must(0, s.up(map[string]string{"WEB": "bad"}))(t)
		s.loseSnapshot(statsVolume)

		expectAdvice := func(err error, want ...string) {
			t.Helper()
			if !errors.Is(err, app.ErrInvalid) {
				t.Fatalf("got the error %v, want a refusal", err)
			}
			var got []string
			_, remedies := app.SplitRemedies(err)
			for _, r := range remedies {
				got = append(got, strings.Join(r.Command, " "))
			}
			if !slices.Equal(got, want) {
				t.Errorf("got the commands %q, want %q", got, want)
			}
		}
		restoreApp := func() error { return onlyError(s.RollbackData(ctx, "web.shop", app.RestoreData)) }
		restoreProject := func() error {
			return onlyError(s.RollBackProject(ctx, app.ProjectRollback{Project: "shop", RestoreData: true}))
		}
		const (
			list        = "volume snapshots " + statsVolume
			releases    = "releases --project shop"
			appPart     = "rollback web.shop --restore-data --only db.shop/data/0"
			projectPart = "rollback --project shop 2 --restore-data --only db.shop/data/0"
		)
		expectAdvice(restoreApp(), appPart, list, releases)
		expectAdvice(restoreProject(), projectPart, list, "rollback --project shop 2")
		s.expect("1 bad, bad in 1, bad in 1")

		for range 2 { // the advice also holds once the apps are back
			d := must(s.RollBackProject(ctx, app.ProjectRollback{Project: "shop", Release: 2}))(t)
			expectDeploy(t, s.Client, d, app.ReleaseSucceeded, "")
			s.expect("1 good, good in 1, good in 1")
			expectAdvice(restoreApp(), appPart, list, releases)
			expectAdvice(restoreProject(), projectPart, list, "rollback --project shop 2")
		}
	})
}

// The site and both databases have gone back, or none has and a second attempt works.
func TestNewLeaderDuringARewindingRollback(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	isRecovering := func(s *rewindingShop) bool { return s.Status("stats.shop").App.IsUpgrading() }
	isDecided := func(s *rewindingShop) bool { return s.Status("db.shop").App.RestoredBy != "" }
	for name, tt := range map[string]struct {
		when  func(*rewindingShop) bool
		delay time.Duration
		want  string
	}{
		"while the servers stop":     {isRecovering, 0, notRewound},
		"while the WAL is replayed":  {isRecovering, 8 * time.Second, notRewound},
		"right after the decision":   {isDecided, 0, rewound},
		"while the later site stops": {isDecided, 10 * time.Second, rewound},
	} {
		for _, subject := range []string{"app", "project"} {
			runVirtual(t, subject+" "+name, func(t *testing.T) {
				s := newRewindingShop(t)
				must(0, s.up(map[string]string{"WEB": "new"}))(t)
				rollBack := func() error {
					if subject == "app" {
						return onlyError(s.RollbackData(t.Context(), "web.shop", app.RestoreData))
					}
					return onlyError(s.RollBackProject(t.Context(), app.ProjectRollback{Project: "shop", RestoreData: true}))
				}

				first := make(chan error, 1)
				go func() { first <- rollBack() }()
				s.Wait("the moment has come", func() bool { return tt.when(s) })
				time.Sleep(tt.delay)
				s.Brain.PowerOff()
				s.Brain.Start()
				<-first
				s.expect(tt.want)

				if tt.want == notRewound {
					must(0, rollBack())(t)
					s.expect(rewound)
				}
			})
		}
	}
}
