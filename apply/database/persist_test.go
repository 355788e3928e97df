package database

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/needs"
	"lattice/test/tier"
)

func TestSavesLazily(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*app.App)
		want   bool
	}{
		"Redis":            {func(*app.App) {}, true},
		"Valkey":           {func(a *app.App) { a.Image = "valkey/valkey:9-alpine" }, true},
		"PostgreSQL":       {func(a *app.App) { a.Image = "postgres:18" }, false},
		"another app":      {func(a *app.App) { a.Image = "redis-commander" }, false},
		"managed":          {func(a *app.App) { a.ServiceTemplate = "redis" }, false},
		"with a hook":      {func(a *app.App) { a.PreSnapshot = []app.Hook{app.ShellHook("redis-cli save")} }, false},
		"without a volume": {func(a *app.App) { a.Volumes = nil }, false},
	} {
		a := app.App{Name: "cache.shop", Spec: app.Spec{Image: "redis:8", Volumes: []app.Volume{{Source: "data", Path: "/data"}}}}
		tt.change(&a)
		if got := SavesLazily(a) != nil; got != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestPersist(t *testing.T) {
	tier.Integration(t)
	needs.Programs(t, "sh", "redis-server", "redis-cli")
	for name, tt := range map[string]struct {
		args  []string
		saves bool
	}{
		"by default":      {saves: true},
		"with a password": {args: []string{"--requirepass", "hush"}, saves: true},
		"as a cache":      {args: []string{"--save", ""}},
		"with its log":    {args: []string{"--appendonly", "yes"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			server := exec.CommandContext(t.Context(), "redis-server", append([]string{"--port", "0", "--unixsocket", "socket"}, tt.args...)...)
			server.Dir = dir
			if err := server.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = server.Wait() })

			// The script's client uses the socket, so that the test needs no port.
			run := func(command string) ([]byte, error) {
				common, _ := files.ReadFile("templates/common.sh")
				redis, _ := files.ReadFile("templates/redis.sh")
				cmd := exec.Command("sh", "-c", string(common)+string(redis)+`cli() { "$client" -s socket "$@"; }; connect; `+command)
				cmd.Dir = dir
				cmd.Env = append(cmd.Environ(), "LATTICE_DATABASE=", "LATTICE_COMMAND="+strings.Join(tt.args, "\n"))
				return cmd.CombinedOutput()
			}
			for _, err := run("must set key newest"); err != nil; _, err = run("must set key newest") {
				time.Sleep(20 * time.Millisecond)
			}

			if out, err := run("persist"); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			if saved, _ := os.ReadFile(filepath.Join(dir, "dump.rdb")); strings.Contains(string(saved), "newest") != tt.saves {
				t.Errorf("the file has %q", saved)
			}
		})
	}
}
