package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// says runs a line that may fail, and checks what it prints. Its exit code is printed as "exit N".
func (u user) says(line string, want ...string) {
	u.t.Helper()
	out := u.run("code=0; " + line + " 2>&1 || code=$?; echo exit $code")
	for _, text := range want {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			u.t.Errorf("%s doesn't say %q:\n%s", line, text, out)
		}
	}
}

// volume returns the cluster's only volume.
func (u user) volume() app.VolumeStatus {
	u.t.Helper()
	var all []app.VolumeStatus
	if err := json.Unmarshal([]byte(u.run("ltc volumes -o json")), &all); err != nil || len(all) != 1 {
		u.t.Fatalf("got the volumes %+v, %v", all, err)
	}
	return all[0]
}

// newVolumeUser returns a user whose app db.shop has a volume on the cell a.
func newVolumeUser(t *testing.T) (user, *clustertest.Node) {
	needs.Btrfs(t)
	c := clustertest.New(t)
	u := newUser(t, c)
	a := c.AddCell("a", clustertest.WithPeerPort)
	u.run("ltc create db.shop IMAGE -v data:/data")
	c.Wait("the volume exists", func() bool { return u.volume().Provisioned })
	return u, a
}

func TestVolumesSet(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	u, _ := newVolumeUser(t)
	for arguments, want := range map[string]string{
		"--copies 1":                         "name a VOLUME",
		"db.shop --cluster --copies 1":       "--cluster is for all volumes",
		"db.shop --size 10":                  "with a unit",
		"db.shop --copies 3":                 "copies",
		"db.shop --snapshot-every sometimes": "sometimes",
		"nothing --snapshots on":             "nothing",
	} {
		u.says("! ltc volume set "+arguments, want, "exit 0")
	}
	u.says("ltc volume set", "No settings.")

	u.says("ltc volume set --project blog --copies 1", "blog has no volumes yet", "exit 0")
	u.says("ltc volume set --cluster --size 1G", "db.shop/data/0 has snapshots, a limit of 1G.", "created later", "exit 0")
	if v := u.volume(); v.Image == nil {
		t.Errorf("the command didn't wait for the conversion: %+v", v)
	}

	u.says("ltc volume set --project shop --size 2G", "a limit of 2G.")
	fewer, err := u.cluster.StartDeploy(t.Context(), app.DeployRequest{Project: "shop", Files: map[string]string{
		"lattice.yaml": "name: db\nimage: " + clustertest.Image +
			"\nvolumes: [{source: data, path: /data}]\nvolume_settings: {data: {keep_snapshots: 2}}",
	}})
	if err != nil {
		t.Fatal(err)
	}

	u.says("! ltc releases show "+fewer.ID, "'ltc volume set db.shop/data/0 --keep-snapshots 2' and deploy again", "exit 0")
	u.says("ltc volume set db.shop/data/0 --size 3G --keep-snapshots 2", "a limit of 3G.")
	u.says("ltc volume set db.shop", "cluster all size 1G project shop size 2G volume db.shop/data/0 keep-snapshots 2, size 3G exit 0")
	u.says("ltc volume set db.shop --size inherit -o json", `"size_mb": 2048`, "exit 0")
	u.says("ltc volume set db.shop --copies 1 --timeout 1ms", "the settings are saved, but not yet in effect", "exit 1")

	u.run("ltc volume snapshot db.shop")
	const off = "ltc volume set db.shop --snapshots off --copies 0 --size none"
	u.says("! "+off, "this would delete 1 snapshot", "--force", "exit 0")
	if v := u.volume(); v.CountSnapshots() != 1 || v.Policy.Copies != 1 {
		t.Errorf("it was changed without a confirmation: %+v", v)
	}
	u.says(off+" --force", "db.shop/data/0 is a plain directory.", "exit 0")
	if v := u.volume(); v.Image != nil {
		t.Errorf("it's still an image: %+v", v)
	}
}

func TestAdviceForABrainAndTwoCellsHelps(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	u, a := newVolumeUser(t)
	c := u.cluster
	c.AddCell("b", clustertest.WithPeerPort)
	const set = "ltc volume set --cluster --failover auto"
	u.run(set + " --no-wait")
	c.Wait("a third cell is missed", func() bool { return strings.Contains(u.volume().Problem, "three cells") })
	u.says(set+" --no-wait", "'sudo lattice install up'", "'ltc cell drain CELL'", "protects nothing yet")

	c.AddCellToBrain(clustertest.WithPeerPort)
	u.run("ltc cell drain local")
	c.Wait("the volume is protected", func() bool {
		v := u.volume()
		return v.Pending() == "" && v.Problem == "" && len(v.Copies) == 1 && v.Copies[0] == "b"
	})
	u.says(set, "automatic failover.", "exit 0")
	a.PowerOff()
	c.Wait("it fails over", func() bool { return u.volume().Cell == "b" })
	c.WaitRunning("db.shop", 1)
}
