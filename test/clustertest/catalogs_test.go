package clustertest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply/template"
	"lattice/test/clustertest"
	"lattice/test/gittest"
	"lattice/test/tier"
)

const wikiTemplate = `
variables.key = "${password:32}"
config.env = {KEY = "${key}", URL = "db://${key}"}
config.domains = [{serviceName = "web", port = 8080, host = "${domain}"}]
config.mounts = [{filePath = "wiki.conf", content = "key ${key}"}]`

// templateFiles returns the names and contents of a template whose service has more settings.
func templateFiles(name, settings string) []string {
	compose := "services: {web: {image: cluster/shop/web, environment: [KEY], " + settings + "}}\nvolumes: {data: {}}"
	return []string{name + "/template.toml", wikiTemplate, name + "/docker-compose.yml", compose}
}

func expectCatalogError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestCatalogFromGit(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	ctx := t.Context()
	repo := gittest.New(t)
	commit := repo.Commit("blueprints/wiki/template.toml", "")

	source := app.CatalogSource{URL: repo.URL, CA: repo.CA}
	_, err := c.AddCatalog(ctx, "ours", source, false)
	expectCatalogError(t, err, "--token-file")

	source.URL = strings.Replace(repo.URL, "://", "://ann:"+gittest.Token+"@", 1)
	if got := must(c.AddCatalog(ctx, "ours", source, false))(t); got.Commit != commit || got.URL != repo.URL {
		t.Errorf("got %+v", got)
	}
	_, err = c.AddCatalog(ctx, "ours", source, false)
	expectCatalogError(t, err, "already exists")

	repo.Commit("blueprints/blog/template.toml", "")
	repo.Commit("blueprints/blog/meta.json", `{"tags": ["Wiki"]}`)
	repo.Down.Store(true)
	_, err = c.UpdateCatalog(ctx, "ours")
	expectCatalogError(t, err, "can't read")

	repo.Down.Store(false)
	c.Brain.Stop()
	c.Brain.Start()
	if got := must(c.Templates(ctx, ""))(t); len(got) != 1 || repo.Downloads.Load() != 1 {
		t.Errorf("after a restart: got %v, and %d downloads", got, repo.Downloads.Load())
	}

	must(c.UpdateCatalog(ctx, "ours"))(t)
	if got := must(c.Templates(ctx, "WIKI"))(t); len(got) != 2 || got[0].Name != "wiki" {
		t.Errorf("got %v, want wiki and then blog", got)
	}
}

func TestEditorDeploysTemplates(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	editor := addUser(t, c, "editor", "shop")
	files := slices.Concat(templateFiles("wiki", "volumes: ['../files/wiki.conf:/wiki.conf', 'data:/data']"), templateFiles("other", ""),
		templateFiles("root", "privileged: true"), templateFiles("mail", "ports: ['2525:25']"))
	must(c.UploadCatalog(ctx, "ours", false, tarOf(files...)))(t)

	refused := func(name string, variables map[string]string, want string) {
		t.Helper()
		_, err := editor.DeployTemplate(ctx, app.TemplateRequest{Template: name, Project: "shop", Variables: variables})
		expectCatalogError(t, err, want)
	}
	refused("root", nil, "privileged")
	refused("mail", nil, "ltc project allow shop ports")
	_, err := c.DeployTemplate(ctx, app.TemplateRequest{Template: "root", Project: "shop"})
	expectCatalogError(t, err, "privileged")

	wiki := app.TemplateRequest{Template: "wiki", Project: must(editor.Template(ctx, app.TemplateRequest{Template: "wiki"}))(t).Project}
	must(editor.PlanTemplate(ctx, wiki))(t)
	if len(must(c.Variables(ctx))(t))+len(must(c.Releases(ctx))(t)) > 0 {
		t.Error("a refusal or a dry run has created something")
	}

	expectDeploy(t, c.Client, must(editor.DeployTemplate(ctx, wiki))(t).Deploy, app.ReleaseFailed, "cluster/shop/web")
	first := must(editor.VariableValues(ctx, "shop"))(t).Env()
	refused("wiki", map[string]string{"KEY": "new"}, "has another value for KEY")
	_, err = c.DeployTemplate(ctx, app.TemplateRequest{Template: "wiki", Project: "shop", Variables: map[string]string{"MORE": "1"}})
	expectCatalogError(t, err, "another editor has set")

	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	result := must(editor.DeployTemplate(ctx, wiki))(t)
	output := expectDeploy(t, c.Client, result.Deploy, app.ReleaseSucceeded, result.Template.URLs[0])
	if !maps.Equal(first, must(editor.VariableValues(ctx, "shop"))(t).Env()) || c.Status("web.shop").App.Env["KEY"] != first["KEY"] {
		t.Error("the second attempt has other values")
	}
	if strings.Contains(fmt.Sprint(result, output, must(addUser(t, c, "viewer").Apps(ctx))(t)), first["KEY"]) {
		t.Error("the password is in the files, the output, or a viewer's list")
	}

	refused("wiki", nil, "already has apps")
	must(0, c.RemoveApp(ctx, "web.shop", false))(t)
	c.Wait("the app is gone", func() bool { return len(must(c.Apps(ctx))(t)) == 0 })
	refused("other", nil, "the volumes of former apps")
	must(editor.PlanTemplate(ctx, wiki))(t)
}

// TestDokploysCatalog plans each template without grants: as an editor, and else as an admin, who may publish ports.
func TestDokploysCatalog(t *testing.T) {
	tier.Manual(t, "go test -run TestDokploysCatalog")
	dir := os.Getenv("LATTICE_TEST_CATALOG")
	if dir == "" {
		t.Skip("set LATTICE_TEST_CATALOG to a clone of https://github.com/Dokploy/templates")
	}

	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	editor := addUser(t, c, "editor", "shop")
	must(c.UploadCatalog(ctx, "dokploy", false, func(w io.Writer) error { return template.WriteCatalog(w, os.DirFS(dir)) }))(t)

	all := must(editor.Templates(ctx, ""))(t)
	var valid, ofEditor, routes int
	for _, entry := range all {
		request := app.TemplateRequest{Template: entry.Name, Project: "shop"}
		result, err := editor.PlanTemplate(ctx, request)
		if err == nil {
			ofEditor++
		} else {
			result, err = c.PlanTemplate(ctx, request)
		}
		if err != nil {
			t.Log(err)
			continue
		}
		valid++
		routes += len(result.Template.URLs)
	}

	t.Logf("%d of %d templates have a valid plan, with %d routes; %d for an editor", valid, len(all), routes, ofEditor)
	if valid*100 < len(all)*87 {
		t.Error("that is less than 87%")
	}
}

func (a *apiTour) catalogs() {
	repo := gittest.New(a.t)
	repo.Commit("wiki/template.toml", "")
	source := must(json.Marshal(app.CatalogSource{URL: repo.URL, CA: repo.CA, Token: gittest.Token}))(a.t)
	a.do(`PUT /catalogs/ours ` + string(source))
	a.do(`POST /catalogs/ours/update`)
	archive := gzipped(a.t, "wiki/template.toml", wikiTemplate, "wiki/compose.yaml", "services: {web: {image: cluster/wiki/missing}}")
	a.do(`POST /catalogs/ours/upload?replace=true `+archive, "Content-Type", "application/gzip")
	a.do(`GET /catalogs`)
	a.do(`GET /templates?search=wiki`)
	a.do(`GET /templates/wiki?catalog=ours&project=shop&host=wiki.example.com`)

	const request = ` {"template": "wiki", "project": "wiki"}`
	a.do(`POST /deploys/template?dry_run=true` + request)
	result := decoded[app.TemplateDeploy](a.t, a.do(`POST /deploys/template`+request))
	must(a.c.FollowRelease(a.t.Context(), result.Deploy.ID, func(string) {}))(a.t)
	a.do(`DELETE /catalogs/ours`)
}
