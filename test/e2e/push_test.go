package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/tier"
)

// TestGitPush deploys a Dockerfile and source for buildpacks with the commands that ltc prints.
func TestGitPush(t *testing.T) {
	tier.Long(t, "deploys")
	t.Parallel()
	h := newLab(t, "one").host("one")
	h.up()
	h.bring("box:1", boxImage(t))
	key := filepath.Join(h.dir, "key")
	h.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "laptop", "-f", key)
	_, out, errs := h.lattice("ssh-key", "add", key+".pub")
	_, advice, found := strings.Cut(out+errs, "project NAME:\n")
	if !found {
		t.Fatalf("ssh-key add has no advice: %s%s", out, errs)
	}

	dir := h.folder("web", map[string]string{
		"index.html": "one",
		"Dockerfile": "FROM cluster/box:1\nCOPY index.html /www/\nEXPOSE 8080\nCMD exec /bin/busybox httpd -f -p 8080 -h /www\n",
	})
	sh := func(script string) (string, error) {
		cmd := h.command("timeout", "180", "sh", "-ec", script)
		cmd.Dir = dir
		cmd.Env = append(cmd.Env, "GIT_CONFIG_GLOBAL="+os.DevNull,
			"GIT_SSH_COMMAND=ssh -F none -i "+key+" -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile="+key+".hosts")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}

	out, err := sh("git init -q -b main; git config user.name Ann; git config user.email ann@lab; git add .; git commit -qm One\n" +
		strings.ReplaceAll(advice, "NAME", "web"))
	if err != nil || !strings.Contains(out, "COPY index.html") || !strings.Contains(out, "://web.") {
		t.Fatalf("the first push: %v\n%s", err, out)
	}

	answers := func(want string) {
		t.Helper()
		if got := h.mustGet("web.lattice.localhost", "/"); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	answers("one")

	for _, broken := range []string{"RUN false", "CMD exit 1"} {
		out, err := sh("printf bad >index.html; echo '" + broken + "' >>Dockerfile; git commit -qam Broken; " +
			"trap 'git reset -q --hard HEAD^' EXIT; git push lattice main")
		if err == nil || !strings.Contains(out, "remote: error: ") || !strings.Contains(out, "remote rejected") {
			t.Errorf("%s: got %v\n%s", broken, err, out)
		}
		answers("one")
	}

	if out, err := sh("printf two >index.html; git commit -qam Two; git push lattice main"); err != nil {
		t.Fatalf("the last push: %v\n%s", err, out)
	}
	answers("two")
	commit, _ := sh("git rev-parse HEAD")
	if got := h.ltc("revisions", "web.web"); !strings.Contains(got, app.ShortCommit(commit)) {
		t.Errorf("the revisions don't show %s\n%s", commit, got)
	}

	files := append(builderFiles(t, buildScript), imageFile{
		name: "cnb/run.toml", text: "[[images]]\nimage = \"cluster/web/run:1\"\n", mode: 0o644})
	h.bring("web/run:1", boxImage(t))
	h.bring("web/packs:1", withFiles(t, boxImage(t), []string{"CNB_USER_ID=1000", "CNB_GROUP_ID=1000"}, files...))
	out, err = sh(`git rm -q Dockerfile
		echo 'exec /bin/busybox httpd -f -p 8080 -h /workspace' >app.sh; printf packed >index.html
		echo 'io.buildpacks = {builder = "cluster/web/packs:1", build.env = [{name = "GREETING", value = "hi"}]}' >project.toml
		git add .; git commit -qm Buildpacks; git push lattice main`)
	if err != nil || strings.Contains(out, "greeting is") {
		t.Fatalf("buildpacks: %v\n%s", err, out)
	}
	answers("packed")

	// Only a build that fails shows its output.
	out, _ = sh("touch fail; git add .; git commit -qm Broken; git push lattice main")
	if !strings.Contains(out, "greeting is hi") || !strings.Contains(out, "this is the cause") {
		t.Errorf("a failed build:\n%s", out)
	}
	answers("packed")
}
