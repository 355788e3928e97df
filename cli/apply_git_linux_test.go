package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/gittest"
	"lattice/test/tier"
)

func TestApplyGit(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	repo := gittest.New(t)
	dir := t.TempDir()
	u := newUser(t, c)
	if err := c.PushImage("cluster/shop/web", c.Ready.Token); err != nil {
		t.Fatal(err)
	}

	for name, text := range map[string]string{"ca": repo.CA, "compose.yaml": "services: {db: {image: cluster/shop/web}}\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	u.run("ltc compose -p shop -f " + dir + "/compose.yaml up -d")
	commit := repo.Commit("compose.yaml", "services: {web: {image: cluster/shop/web}}\n")

	add := "echo " + gittest.Token + " | ltc apply --git " + repo.URL + " --token-file - --ca " + dir + "/ca"
	u.says("! "+add, "apps that aren't in the repository: db.shop", "--force", "exit 0")
	u.says(add+" --force -e A=1 -e B=2", "web.shop created.", "The project shop is at the commit "+commit[:7], "exit 0")
	u.says("ltc app revisions web.shop", commit[:7])
	u.says("ltc apply --git "+repo.URL+" --interval 2h", "is at the commit "+commit[:7], "exit 0") // it keeps the token
	u.says("! ltc env unset --project shop NONE", "there is no variable", "exit 0")
	u.says("echo C=3 | ltc env import --project shop -", "web.shop unchanged.", "Changed C", "exit 0")

	quiet := func(args, want string) {
		t.Helper()
		if got := u.run("ltc -q " + args + " 2>&1"); got != want+"\n" {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}

	quiet("env set --project shop --no-deploy D=4", "shop")
	quiet("env unset --project shop B", "shop")
	u.says("ltc apply --git "+repo.URL+" --unset-env C", "exit 0")
	quiet("env list", "A\nD")

	for _, args := range []string{"repositories", "repository list", "repository status", "repository sync --force"} {
		quiet(args, "shop")
	}

	commit = repo.Commit("compose.yaml", "services: [\n")
	u.says("! ltc repository sync", "the commit "+commit[:7]+" failed", "compose.yaml", "exit 0")
	quiet("repository remove", "shop")

	stuck, err := c.StartDeploy(t.Context(), app.DeployRequest{Project: "slow", Files: map[string]string{
		"lattice.yaml": "name: slow\nimage: " + clustertest.Image + "\ncommand: [sleep]\nstart_timeout: 10m",
	}})
	if err != nil {
		t.Fatal(err)
	}
	quiet("releases --project slow", stuck.ID)
	quiet("release cancel "+stuck.ID, stuck.ID)
}

func TestRefusedApplyGitFollowsNothing(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	repo := gittest.New(t)
	dir := t.TempDir()
	u := newUser(t, c)
	if err := c.PushImage("cluster/shop/web", c.Ready.Token); err != nil {
		t.Fatal(err)
	}

	const file = "{volumes: {first: {}}, services: {db: {image: cluster/shop/web, volumes: ['first:/data']}}}"
	for name, text := range map[string]string{"ca": repo.CA, "compose.yaml": file} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	u.run("ltc compose -p shop -f " + dir + "/compose.yaml up -d")
	repo.Commit("compose.yaml", strings.ReplaceAll(file, "first", "second"))

	add := "echo " + gittest.Token + " | ltc apply --git " + repo.URL + " --token-file - --ca " + dir + "/ca"
	for _, flag := range []string{"", " --force", " --no-wait"} {
		u.says("! "+add+flag, "--leave-data first.shop", "exit 0")
		if got := u.run("ltc -q repositories"); got != "" {
			t.Fatalf("after a refusal with %q, these projects follow a repository: %s", flag, got)
		}
	}

	_, advice, _ := strings.Cut(u.run("! "+add+" 2>&1"), "run 'ltc deploy")
	advice, _, _ = strings.Cut(advice, "' at the top of a checkout")
	u.says("cd "+repo.Dir+" && ltc deploy"+advice, "leaves", "first.shop", "is deployed")
	u.says(add, "shop")
}

func TestFollowWarnsIfNoTagMatches(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	u := newUser(t, c)

	for _, image := range []string{"cluster/db:16.1", "cluster/db:18.0"} {
		if err := c.PushImage(image, c.Ready.Token); err != nil {
			t.Fatal(err)
		}
	}

	u.says("ltc create db cluster/db:16.1 --follow=15.x", "warning:", "matches 15.x", "exit 0")
	u.says("ltc update db --follow=17.x", "warning:", "matches 17.x", "exit 0")
	if out := u.run("ltc update db --follow=18.x 2>&1"); strings.Contains(out, "gets no updates") {
		t.Errorf("a newer tag matches, but it says:\n%s", out)
	}
}

func TestApplyGitReplacesTheProjectsSource(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	repo := gittest.New(t)
	dir := t.TempDir()
	u := newUser(t, c)
	if err := errors.Join(c.PushImage("cluster/shop/web", c.Ready.Token), os.WriteFile(dir+"/ca", []byte(repo.CA), 0o600)); err != nil {
		t.Fatal(err)
	}

	u.run("cd " + dir + "; echo 'services: {old: {image: cluster/shop/web}}' >compose.yaml; ltc deploy --project shop --name web")
	repo.Commit("compose.yaml", "services: {new: {image: cluster/shop/web}}\n")
	add := "echo " + gittest.Token + " | ltc apply --git " + repo.URL + " --token-file - --ca " + dir + "/ca --force"
	u.says("! "+add, "the project shop was deployed as web", "--set web", "exit 0")
	u.says(add+" --set web", "new.shop created.", "old.shop", "exit 0")

	repo.Commit("compose.yaml", "services: {newer: {image: cluster/shop/web}}\n")
	u.says(add+"; ltc repository sync shop", "exit 0")
	if got := u.run("ltc status --project shop -q"); got != "newer.shop\n" {
		t.Errorf("the project has the apps %q", got)
	}
}
