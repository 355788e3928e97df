package cli

import (
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
	"lattice/test/needs"
	"lattice/test/tier"
)

func TestRestoringSavedDataAtATime(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	needs.Programs(t, "restic")
	t.Parallel()
	c := clustertest.NewWithCell(t)
	c.SetPassphrase()
	c.Program("postgres", fakehost.Serve)
	for _, name := range []string{"sh", "/bin/sh"} {
		c.Program(name, func(*clustertest.Process) int { return 0 })
	}
	u := newUser(t, c)
	mark := func() string {
		at := time.Now().Truncate(time.Second).Add(time.Second)
		time.Sleep(time.Until(at))
		return " --at " + at.Format(app.MomentLayout)
	}

	change := app.VolumeSettingsChange{Cluster: true, Set: app.VolumeSettings{Snapshots: new(true)}}
	c.Wait("the cell can have snapshots", func() bool { return c.ChangeVolumeSettings(t.Context(), change) == nil })
	u.run("ltc database create db postgres --image IMAGE") // of an unknown version, so without point-in-time recovery
	c.Wait("the volume is an image", func() bool {
		all, _ := c.Volumes(t.Context())
		return len(all) == 1 && all[0].Image != nil
	})
	early := mark()
	u.run("ltc volume backup db")
	afterBackup := mark()
	u.run("ltc volume snapshot db")
	afterSnapshot := mark()

	u.play([]exchange{
		{"!ltc database restore db" + early, "no snapshot or backup from"},
		{"!ltc database restore db" + afterBackup, "confirm it with --yes"},
		{"!ltc database restore db --as rescue" + afterBackup, "fork add default rescue --at"},
		{"!ltc volume rollback db" + afterBackup, "the oldest is from"},
		{"!ltc volume restore db --force" + early, "the oldest is from"},
		{"!ltc volume restore db latest" + early, "another time"},
		{"ltc volume rollback db" + afterSnapshot + " 2>&1", "Using the snapshot from"},
		{"ltc database restore db --yes" + afterSnapshot + " 2>&1", "db is back at the snapshot"},
		{"ltc database restore db --yes" + afterBackup + " 2>&1", "Using the backup from"},
		{"ltc volume restore db --force" + afterSnapshot + " 2>&1", "Using the backup from"},
		{"ltc fork add default rescue" + afterBackup + " 2>&1", "from the backup of"},
	})
}
