package clustertest_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

func TestAForkHasTheKeysThatRedisOnlyHadInMemory(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		must(0, c.PushImage("cluster/shop/redis", c.Ready.Token))(t)
		cache := app.App{Name: "cache.shop", Scale: app.Scale{Instances: 1}}
		cache.Spec = app.Spec{Image: "cluster/shop/redis", Command: []string{"store"}, Volumes: []app.Volume{{Source: "keys", Path: "/data"}}}
		must(c.CreateApp(t.Context(), cache))(t)
		c.Wait("it runs", func() bool { return c.Status("cache.shop").RunningCount() == 1 })

		c.Program("sh", func(p *clustertest.Process) int {
			if !slices.Contains(p.Args, "persist") || os.WriteFile(rowsIn(p, "/data"), []byte("newest"), 0o600) != nil {
				return 1
			}
			return 0
		})
		c.fork("pilot")
		server, _ := c.servers.Load("cache.pilot")
		if keys, _ := os.ReadFile(rowsIn(server.(*clustertest.Process), "/data")); string(keys) != "newest" {
			t.Errorf("the fork has the keys %q", keys)
		}

		c.Program("sh", func(*clustertest.Process) int { return 1 })
		if notes := c.fork("late").Notes; !strings.Contains(strings.Join(notes, "\n"), "older keys than cache.shop") {
			t.Errorf("after a failure to save, the fork says %q", notes)
		}
	})
}
