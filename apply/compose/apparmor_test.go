package compose_test

import (
	"testing"

	"lattice/apply/compose"
)

func TestAppArmorOption(t *testing.T) {
	for settings, want := range map[string]string{
		`security_opt: ["apparmor=strict", "no-new-privileges"]`:      "strict",
		`security_opt: ["apparmor:unconfined"]`:                       "",
		`security_opt: ["apparmor:unconfined"], cap_add: [SYS_ADMIN]`: "unconfined",
		`security_opt: ["apparmor=docker-default"]`:                   "",
		`security_opt: ["apparmor=unconfined"], privileged: true`:     "",
		`security_opt: ["apparmor=strict"], privileged: true`:         "strict",
	} {
		file := compose.File{Name: "compose.yaml", Content: []byte("name: shop\nservices: {web: {image: x, " + settings + "}}")}
		p, err := compose.Load(t.Context(), nil, t.TempDir(), []compose.File{file}, nil)
		if err != nil {
			t.Fatal(err)
		}
		a := p.Specs[0].App
		if a.AppArmor != want || len(p.Notes)+len(p.Unsupported) > 0 || (want != "" && !a.NeedsPrivilegedCell()) {
			t.Errorf("%s: got %q with %q and %q, want %q", settings, a.AppArmor, p.Notes, p.Unsupported, want)
		}
	}
}
