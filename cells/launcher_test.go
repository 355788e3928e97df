package cells

import (
	"strings"
	"testing"
)

func TestNeedsLauncher(t *testing.T) {
	for env, want := range map[string]bool{
		"PATH=/bin":                              false,
		"CNB_USER_ID=1000 CNB_PLATFORM_API=0.12": false, // a builder
		"CNB_LAYERS_DIR=/layers CNB_PLATFORM_API=0.12 CNB_APP_DIR=/workspace":     true,
		"CNB_LAYERS_DIR=/layers CNB_PLATFORM_API=0.12 CNB_APP_DIR=/home/vcap/app": false,
	} {
		if got := NeedsLauncher(strings.Fields(env)); got != want {
			t.Errorf("%s: got %v", env, got)
		}
	}
}
