package grants

import (
	"strings"
	"testing"
)

func TestWhichPathsQualify(t *testing.T) {
	machine := places{homes: []string{"/", "/srv/git/home", "/var/lib/jenkins"}, own: []string{"/data/lattice", "/opt/tools/lattice"}}
	for _, c := range []struct {
		dir, source string
		owner       uint32
		want        string
	}{
		{"/home/ann/shop", "/home/ann/shop", 1000, ""},
		{"/home/ann/shop", "/home/ann/shop/.config", 1000, ""},
		{"/home/ann", "/home/ann/data", 1000, ""},
		{"/home/ann/.local/shop", "/home/ann/.local/shop/data", 1000, ""},
		{"/var/lib/jenkins/job", "/var/lib/jenkins/job", 120, ""},
		{"/data", "/data/lattice-2", 0, ""},
		{"/home/ann/shop", "/home/ann/shop-2", 1000, "outside"},
		{"/home/ann/shop", "/home/ann", 1000, "outside"},
		{"/home/ann", "/home/ann", 1000, "home"},
		{"/srv/git", "/srv/git", 0, "home"},
		{"/home/ann", "/home/ann/.bashrc", 1000, "settings"},
		{"/home", "/home/ann/.config/systemd", 0, "settings"},
		{"/root/.ssh", "/root/.ssh/authorized_keys", 0, "keys"},
		{"/", "/app", 0, "system"},
		{"/etc", "/etc/cron.d", 0, "system"},
		{"/usr/local", "/usr/local/bin", 0, "system"},
		{"/tmp", "/tmp", 1000, "system"},
		{"/var/lib", "/var/lib/dpkg", 0, "system"},
		{"/data", "/data", 0, "Lattice"},
		{"/data/lattice/brain", "/data/lattice/brain/logs", 0, "Lattice"},
		{"/opt/tools", "/opt/tools", 0, "Lattice"},
	} {
		err := machine.check(c.dir, c.source, c.owner)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s in %s: got %v, want %q", c.source, c.dir, err, c.want)
		}
	}
}

func TestChooseOwner(t *testing.T) {
	root := owner{}
	ann := owner{1000, 100}
	bob := owner{1001, 101}
	postgres := owner{999, 999}

	for _, c := range []struct{ caller, project, source, want owner }{
		{root, root, root, root},
		{root, root, ann, ann},
		{root, ann, postgres, ann},
		{root, postgres, postgres, root},
		{ann, bob, bob, bob},
		{ann, root, root, ann},
		{ann, ann, owner{1000, 0}, ann},
		{postgres, postgres, postgres, postgres},
	} {
		if got := chooseOwner(c.caller, c.project, c.source); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
