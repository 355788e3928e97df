package test

import (
	"os"
	"os/exec"
	"testing"

	"lattice/test/tier"
)

func TestClientsCompile(t *testing.T) {
	tier.Long(t, "build")
	for _, system := range []string{"darwin", "windows"} {
		cmd := exec.Command("go", "build", "-o", os.DevNull, ".")
		cmd.Env = append(os.Environ(), "GOOS="+system, "GOGC=400")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("ltc for %s: %v\n%s", system, err, out)
		}
	}
}
