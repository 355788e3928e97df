package cli

import (
	"errors"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/gittest"
	"lattice/test/needs"
	"lattice/test/tier"
)

func TestDeploysStopRatherThanGuess(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	needs.Programs(t, "git", "curl")
	c := clustertest.NewWithCell(t)
	if err := errors.Join(c.PushImage("cluster/shop/web", c.Ready.Token), c.PushImage("cluster/wiki/web", c.Ready.Token)); err != nil {
		t.Fatal(err)
	}

	u := newUser(t, c)
	top := t.TempDir()
	in := func(dir string) string {
		return `commit() { git add .; GIT_COMMITTER_DATE="170000000$1 +0000" git -c user.name=a -c user.email=a@b commit -qm $1; }; cd ` +
			top + "/" + dir + "; "
	}
	u.run(in(".") + `git init -q shop; cd shop; echo .env >.gitignore; printf 'PASSWORD=hush\nKEY=real\n' >.env
		echo 'services: {web: {image: cluster/shop/web, environment: ["P=${PASSWORD}", "K=${KEY:-changeme}", V=one]}}' >compose.yaml
		commit 1; git clone -q . ../stale`)

	t.Log("an ignored .env")
	u.says(in("shop")+"ltc deploy", "no value for KEY, PASSWORD", "ltc env import --project shop --no-deploy .env", "exit 1")
	u.says(in("shop")+"ltc env import --project shop --no-deploy .env; ltc deploy", "shop is deployed")

	t.Log("a variable that is in use")
	u.says("ltc env unset --project shop --no-deploy PASSWORD", "'ltc env unset --project shop --force PASSWORD'")
	u.says("ltc status web.shop --show-env; ltc env list -q", "PASSWORD")
	u.says("ltc env unset --project shop KEY", "'ltc env unset --project shop --force KEY'")
	u.says("ltc env unset --project shop --force KEY PASSWORD", "Changed KEY, PASSWORD", "exit 0")

	t.Log("an ignored env_file that is optional")
	u.run(in(".") + `mkdir wiki; cd wiki; echo live.env >.gitignore; echo TOKEN=real >live.env
		echo 'services: {web: {image: cluster/wiki/web, env_file: [{path: live.env, required: false}]}}' >compose.yaml`)
	u.says(in("wiki")+"ltc deploy", "web would lack its values for TOKEN", "ltc env import --project wiki --no-deploy live.env")
	u.run(in("wiki") + "ltc env import --project wiki --no-deploy live.env; sed -i 's/}]/}, {path: .env, required: false}]/' compose.yaml")
	u.says(in("wiki")+"ltc deploy; ltc env web.wiki", "wiki is deployed", "real")
	u.says("ltc env unset --project wiki TOKEN", "'ltc env unset --project wiki --force TOKEN'")

	t.Log("a shallow clone under another name")
	u.run(in("shop") + "sed -i s/one/two/ compose.yaml; commit 2; git clone -q --depth 1 file://$PWD ../workspace")
	u.says(in("workspace")+"ltc deploy --project shop", "Deploying shop to the project shop", "exit 0")

	t.Log("a checkout that is behind")
	for _, command := range []string{"ltc deploy --project shop", "ltc compose -p shop up -d"} {
		u.says(in("stale")+command, "is behind the project shop", "--force")
	}
	if got := c.Status("web.shop").App.Env["V"]; got != "two" {
		t.Errorf("version %s runs", got)
	}
	u.says("ltc rollback --project shop", "exit 0")
	u.says(in("stale")+"ltc deploy --project shop", "exit 0")
	u.says(in("workspace")+"ltc deploy --project shop; cd ../stale; ltc deploy --project shop --force", "exit 0")

	t.Log("a new project with a name that is taken")
	files := map[string]string{"compose.yaml": "services: {web: {image: cluster/shop/web}}"}
	r := app.DeployRequest{Project: "shop", NewProject: true, Files: files}
	if _, err := c.StartDeploy(t.Context(), r); !errors.Is(err, app.ErrConflict) {
		t.Errorf("got %v, want a conflict", err)
	}
	follow := api.SetRepository.At("shop").With("new_project", true).URI()
	u.says(`curl -s --cacert "$LATTICE_CA" -H "Authorization: Bearer $LATTICE_TOKEN" -H 'Content-Type: application/json' -X PUT `+
		`-d '{"url": "`+gittest.New(t).URL+`"}' "$LATTICE_TARGET`+follow+`"`, "the project shop already exists")
	r.Project = "blog"
	if _, err := c.PlanDeploy(t.Context(), r); err != nil {
		t.Error(err)
	}

	t.Log("a file from outside the project")
	u.run(in(".") + "echo A=1 >private.env; mkdir notes; echo 'services: {web: {image: IMAGE, env_file: ../private.env}}' >notes/compose.yaml")
	for _, command := range []string{"ltc compose up -d --yes", "ltc apply", "ltc create -f compose.yaml", "ltc compose run --rm web"} {
		u.says(in("notes")+command, "nothing was uploaded", "--allow-upload")
	}
	u.says(in("notes")+"ltc compose up -d --allow-upload ../private.env", "exit 0")
}
