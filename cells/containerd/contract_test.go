package containerd_test

import (
	"strings"
	"testing"

	"lattice/test/runtimetest"
	"lattice/test/tier"
)

func TestRuntimeContract(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	image := must(r.Pull(t.Context(), imageName, nil))

	runtimetest.Run(t, runtimetest.Subject{Runtime: r, Image: image.Name, AwaitRunning: func(t *testing.T, guid string) {
		eventually(t, func() bool { return strings.Contains(loggedOutput(t, cfg, guid), "running") })
	}})
}
