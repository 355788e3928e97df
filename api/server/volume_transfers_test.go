package server

import (
	"testing"

	"lattice/app"
)

func TestDamagedBackupIsInNoProject(t *testing.T) {
	owner := (app.VolumeBackup{Name: "marker", Problem: "damaged"}).Owner()
	if (app.Principal{Role: app.RoleViewer, Projects: []string{app.DefaultProject}}).Sees(owner) || !app.AdminToken().Sees(owner) {
		t.Error("only users with access to all projects must see it")
	}
}
