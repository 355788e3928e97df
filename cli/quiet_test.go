package cli

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
	"lattice/test/tier"
)

const quietCluster = `{
	"apps": [{"app": {"name": "web", "image": "nginx", "instances": 1, "revision": 2}, "urls": ["http://web.lattice.test"],
		"instances": [{"id": "p0", "app": "web", "index": 0, "cell": "cell-1", "state": "RUNNING", "revision": 2}]}],
	"cells": [{"id": "cell-1", "state": "ALIVE"}],
	"strays": [{"id": "s0", "app": "old", "index": 0, "cell": "cell-1", "state": "RUNNING", "stray": true}],
	"revisions": [{"app": {"name": "web", "revision": 1}}, {"app": {"name": "web", "revision": 2}}],
	"events": [{"kind": "instance.running", "app": "web", "index": 0, "cell": "cell-1", "message": "healthy"}],
	"findings": [{"check": "clock", "state": "ok", "says": "right"},
		{"check": "disk", "state": "warning", "says": "nearly full", "mend": "delete files"}],
	"volumes": [{"id": "aaaaaaaa", "app": "db", "name": "data", "index": 0, "cell": "cell-1", "state": "KEPT"}]
}`

// TestQuiet goes through all commands. With --quiet they print names and problems, and no progress,
// hints or tables.
func TestQuiet(t *testing.T) {
	tier.Integration(t)
	b := newTestTarget(t)
	if err := b.load(strings.NewReader(quietCluster)); err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	apps := file("apps.yaml", "name: api\nimage: nginx\n")
	tried := map[string]bool{}
	root := func() *cobra.Command { return newRoot(cmdutil.NewStreams("ltc", nil, io.Discard, io.Discard)) }
	for _, tt := range []struct{ args, want string }{
		{"list", "web"},
		{"app list", "web"},
		{"list --strays", "old/0"},
		{"cells", "cell-1"},
		{"projects", "default"},
		{"projects allow shop ports", ""},
		{"projects disallow shop ports", ""},
		{"projects egress shop public", ""},
		{"status web", "web/0"},
		{"revisions web", "2 1"},
		{"routes", "web.lattice.test"},
		{"connections", ""},
		{"operations", ""},
		{"top", "web/0"},
		{"events web", "instance.running web/0 on cell-1"},
		{"explain web", "app web  ✓ healthy: 1 of 1 instances are running"},
		{"cluster rebalance --dry-run", "web/0"},
		{"volumes", "db/data/0"},
		{"volumes list", "db/data/0"},
		{"volumes backup db", "db.data.0.00000001-false"},
		{"volumes backups", "db.data.0.00000001-false"},
		{"volumes restore db.data.0.00000001-false --force", "db.data.0.00000001-false"},
		{"volumes backups remove db.data.0.00000001-false", "db.data.0.00000001-false"},
		{"volumes backups location", "/backups"},
		{"volumes move db --to cell-2", "db/data/0"},
		{"volumes remove db --force", "db/data/0"},
		{"project diff -f " + apps, "api"},
		{"apply --dry-run -f " + apps, "api"},
		{"apply -f " + apps, "api"},
		{"create db nginx", "db"},
		{"create --dry-run other nginx", "other"},
		{"create --no-wait later nginx", "later"},
		{"update db -m 64", "db"},
		{"update db -m 64", "db"},
		{"update db -m 32 --dry-run", "db"},
		{"scale db 2", "db"},
		{"rollback db", "db"},
		{"restart db", "db"},
		{"stop db", "db"},
		{"start db --no-wait", "db"},
		{"app connect db --to web.shop", ""},
		{"remove db later", "db later"},
		{"adopt", "old/0"},
		{"run alpine --name job -- exit 0", ""},
		{"run alpine --name other --detach -- exit 0", "other"},
		{"task job", "job"},
		{"tasks", "other job"},
		{"cancel-task none", ""},
		{"delete-task job other", "job other"},
		{"schedule tick @daily alpine", "tick"},
		{"schedules", "tick"},
		{"schedule remove tick", "tick"},
		{"images", "cluster/web:1 nginx@sha256:" + strings.Repeat("b", 64)},
		{"images prune", "nginx@sha256:" + strings.Repeat("b", 64)},
		{"builders",
			"paketobuildpacks/ubuntu-noble-builder paketobuildpacks/ubuntu-resolute-builder " +
				"paketobuildpacks/builder-jammy-base paketobuildpacks/builder-jammy-full heroku/builder:26 heroku/builder:24 " +
				"paketobuildpacks/builder-jammy-tiny gcr.io/buildpacks/builder:google-22"},
		{"registry add lab:5000", ""},
		{"registry list", "lab:5000"},
		{"registry remove lab:5000", ""},
		{"registry allow a/*", ""},
		{"registry allowed", "a/*"},
		{"registry disallow a/*", ""},
		{"feature list", "docker-images"},
		{"feature disable docker-images", "docker-images"},
		{"feature enable docker-images", "docker-images"},
		{"domain internal add example.com", ""},
		{"domain internal list", "example.com"},
		{"domain internal remove example.com", "example.com"},
		{"open web", "http://web.lattice.test"},
		{"user whoami", "admin"},
		{"user add ann", "lat1.hash.token-1"},
		{"user list", "ann"},
		{"user update ann --role editor", "ann"},
		{"user token ann", "lat1.hash.token-2"},
		{"user remove ann", "ann"},
		{"token create", "lat1.hash.secret"},
		{"cell token", "lat1.hash.secret"},
		{"token list", "0ld0ld00 f0000001 f0000002"},
		{"token revoke f0000001", "f0000001"},
		{"cluster gossip rotate", ""},
		{"cell drain cell-1", "cell-1"},
		{"cell undrain cell-1", "cell-1"},
		{"cell remove c1", "c1"},
		{"create shop nginx", "shop"},
		{"service create db --tag sql", "db"},
		{"service update db --tag postgres", "db"},
		{"service list", "db"},
		{"service bind shop db", "shop"},
		{"service unbind shop db", "shop"},
		{"service remove db", "db"},
		{"service create db --tag sql", "db"},
		{"database list", ""}, // an outside service is no database
		{"database bind shop db", "shop"},
		{"database unbind shop db", "shop"},
		{"database remove db", "db"},
		{"secret set key", "key"},
		{"secret list", "key"},
		{"secret remove key", "key"},
		{"alerts", "task/import"},
		{"alert receiver add " + startWebhook(t.Cleanup), "webhook"},
		{"alert test", "webhook"},
		{"alert heartbeat https://example.com", "heartbeat"},
		{"alert receiver list", "heartbeat webhook"},
		{"alert receiver remove heartbeat", "heartbeat"},
		{"alert silence web", "a1fc82d7c86f4dda"},
		{"alert silences", "a1fc82d7c86f4dda"},
		{"alert unsilence web", "a1fc82d7c86f4dda"},
		{"log-drain add central syslog://logs.example.com", "central"},
		{"log-drain list", "central"},
		{"log-drain remove central", "central"},
		{"ssh-key list", ""},
		{"images remove nginx", "nginx"},
		{"list-droplets", "web"},
		{"submit-task " + file("task.json", `{"name": "sent", "spec": {"image": "alpine"}}`), "sent"},
		{"submit-lrp " + file("lrp.json",
			`{"process_guid": "lrp", "rootfs": "docker:///nginx", "instances": 1, "action": {"run": {"path": "/x"}}}`),
			"lrp"},
		{"app disconnect api --from web.shop", ""},
		{"target list", "default"},
		{"version", cmdutil.CurrentVersion()},
	} {
		var out bytes.Buffer
		args := append([]string{"ltc", "-q"}, strings.Fields(tt.args)...)
		Main(t.Context(), args, strings.NewReader("content"), &out, io.Discard)
		if got := strings.Join(strings.Split(strings.TrimSpace(out.String()), "\n"), " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.args, got, tt.want)
		}
		respelled, _ := respell(root(), args[2:])
		if cmd, _, err := root().Find(respelled); err == nil {
			tried[cmd.CommandPath()] = true
		}
	}

	// Their output is data, or they need files, a terminal, this machine, a Git server, several brains or a real one.
	// TestApplyGit has release and repository.
	others := strings.Fields(
		`app-config-files app-export brain build-droplet cluster-set cluster-show cluster-simulate cluster-support-bundle compose completion
		config cp dashboard debug-logs deploy docs doctor domain-add domain-ca domain-list domain-remove down env exec export-droplet
		firewall-rules image-build image-push import-droplet install launch-droplet load-apparmor-profiles login user-logout logs
		operation-cancel operation-show project-remove project-show
		project-start project-stop project-use registry-login release remove-droplet repository ssh ssh-key-add ssh-key-remove sync
		target-add target-remove target-use test tunnel uninstall up user-invite user-passwd visualize volume-import
		volume-backups-passphrase volume-backups-check volume-backups-status catalog dev fork service-show
		database-add database-dump database-import database-prune database-password database-rollback database-shell database-show
		database-templates database-tunnel database-upgrade database-recovery database-restore volume-backups-drill`)

	var missing func(cmd *cobra.Command)
	missing = func(cmd *cobra.Command) {
		_, path, _ := strings.Cut(cmd.CommandPath(), " ")
		first, _, _ := strings.Cut(path, " ")
		if tried[cmd.CommandPath()] || slices.Contains(others, first) || slices.Contains(others, strings.ReplaceAll(path, " ", "-")) {
			return
		}

		for _, c := range cmd.Commands() {
			missing(c)
		}
		if len(cmd.Commands()) == 0 {
			t.Errorf("%s isn't tested", path)
		}
	}
	missing(root())
}
