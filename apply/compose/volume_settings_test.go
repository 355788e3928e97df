package compose_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestVolumeSettings(t *testing.T) {
	p, err := load(t, `
x-lattice: {volumes: {copies: 1, failover: auto}}
services:
  db:
    image: db
    volumes: [data:/data, other:/other, /srv/media:/media]
    x-lattice: {volumes: {copies: 2}}
volumes:
  other:
  data:
    name: Shop_Data
    x-lattice: {size: 1.5G, snapshots: on, snapshot_every: "@hourly", keep_snapshots: "${KEEP}", copies: }
`, map[string]string{"KEEP": "24"})
	if err != nil || len(p.Unsupported) > 0 {
		t.Fatal(err, p.Unsupported)
	}

	const want = "map[*:copies 2, failover auto shop_data:snapshots on, snapshot-every @hourly, keep-snapshots 24, size 1.5G]"
	if got := fmt.Sprint(p.Specs[0].App.VolumeSettings); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if notes := strings.Join(p.Notes, "\n"); !strings.Contains(notes, "/media: a mounted directory gets no snapshots or copies") {
		t.Errorf("the notes are %q", notes)
	}
}

func TestWrongVolumeSettingsAreReported(t *testing.T) {
	for more, want := range map[string]string{
		"x-lattice: {copies: 1}":                     `unknown key "copies"`,
		"x-lattice: {volumes: {copy: 1}}":            `unknown key "copy"`,
		"x-lattice: {volumes: [a]}":                  "must be a mapping",
		"x-lattice: yes":                             "must be a mapping",
		"x-lattice: {volumes: {size: 1000000}}":      "size must be a size with a unit",
		"x-lattice: {volumes: {failover: {a: [1]}}}": "failover must be auto or manual",
		"  x: {x-lattice: {copies: 1}, driver_opts: {type: nfs, o: addr=nas, device: ':/x'}}": "NFS server can't have snapshots",
	} {
		volumes := "volumes:\n  x: {}\n"
		if strings.HasPrefix(more, " ") {
			volumes = "volumes:\n"
		}
		p, err := load(t, "services: {db: {image: db, volumes: [x:/x]}}\n"+volumes+more, nil)
		if got := strings.Join(p.Unsupported, "\n"); err != nil || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, %v, want %q", more, got, err, want)
		}
	}
}
