package sequences

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
)

// restoreBrain backs the brain up, replaces the service's containers, and restores the backup. The newer version must go on.
func (r *run) restoreBrain(change string) error {
	if err := r.recover(); err != nil {
		return err
	}

	next := r.source
	if change == "image" {
		next.tag = r.nextNumber()
		must(r.t, r.pushImage(next.image())) // the backup must have it, or other cells couldn't pull it later
	}
	releases := maps.Clone(r.releases)
	must(r.t, r.sh("rm -f $LAB/brain.backup; lattice backup --passphrase-file $LAB/passphrase $LAB/brain.backup"))

	var err error
	if change == "image" {
		err = r.deploy(r.way, next)
	} else {
		err = r.sh("ltc restart %s", r.source.app())
	}
	if err := errors.Join(err, r.settle()); err != nil {
		return err
	}
	before := r.status()

	brain := r.machines[0]
	r.note("# on %s: kill -9 lattice, and start it again after the restore", brain.Name)
	brain.KillLattice()
	must(r.t, r.sh("lattice brain restore --force --passphrase-file $LAB/passphrase $LAB/brain.backup"))
	restored := time.Now()
	r.releases = releases
	r.rewound = true
	if err := brain.RunLattice(); err != nil {
		return violated(noRest, "%v", err)
	}
	if err := r.awaitCells(); err != nil {
		return err
	}
	return r.adopt(before, restored)
}

// adopt takes the instances in before back, once their cells have reported them.
func (r *run) adopt(before app.Status, restored time.Time) error {
	err := r.await("the instances are reported", func() bool {
		strays, _ := r.api.Strays(r.ctx)
		known := append(strays, r.status().Instances...)
		return !slices.ContainsFunc(before.Instances, func(was app.Instance) bool {
			return was.Up() && !slices.ContainsFunc(known, func(in app.Instance) bool { return in.ID == was.ID })
		})
	})
	if err != nil {
		return err
	}

	if err := r.sh("ltc adopt"); err != nil {
		return violated(noRest, "%v", err)
	}
	if err := r.settle(); err != nil {
		return err
	}

	versions := map[string]bool{}
	for _, w := range r.witness.heardSince(restored) {
		if w.Service == r.source.service {
			versions[fmt.Sprint(w.Variable, " ", w.Image)] = true
		}
	}
	if now := r.status().App; now.Image != before.App.Image || (len(versions) > 1 && now.WritesData()) {
		return violated(noRest, "the service had the image %s, has %s, and has since run as %v", before.App.Image, now.Image, versions)
	}
	return nil
}
