package clustertest_test

import (
	"fmt"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestHookThatEndsAtOnceIsNoCrash(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	check(t, c.PushImage("cluster/shop/web", c.Ready.Token))
	deploy := func(version, code int) app.Release {
		const format = "services: {web: {image: IMAGE, environment: {VERSION: %d}, pre_start: [{command: [exit, '%d']}]}}"
		return beginDeploy(t, c.Client, "compose.yaml", fmt.Sprintf(format, version, code))
	}

	expectDeploy(t, c.Client, deploy(1, 0), app.ReleaseSucceeded, "web.shop created.")
	expectDeploy(t, c.Client, deploy(2, 0), app.ReleaseSucceeded, "")
	expectDeploy(t, c.Client, deploy(3, 7), app.ReleaseFailed, "exited with code 7")
}
