package e2e

import (
	"os"
	"strings"
	"testing/fstest"
)

// deployTemplate finds a template, deploys it, and reads its password.
func (b *browser) deployTemplate(brain *host) {
	dir := b.t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"wiki/compose.yaml":  {Data: []byte("services: {web: {image: lattice/hello, environment: [KEY]}}")},
		"wiki/template.toml": {Data: []byte(`config = {env = ["KEY=${password}"], domains = [{serviceName = "web", port = 8080}]}`)},
		"wiki/meta.json":     {Data: []byte(`{"description": "` + strings.Repeat("Pages that everybody can edit. ", 8) + `"}`)},
		"mail/template.toml": {},
	})
	if err != nil {
		b.t.Fatal(err)
	}
	brain.ltc("catalog", "add", "ours", dir)

	b.open("/catalog")
	b.fill("input[type=search]", "pages")
	b.until("one template is left", `document.querySelectorAll('main tbody tr').length === 1`)
	b.review("catalog")
	b.click("wiki")
	b.click("Deploy")
	b.see("web-wiki.")

	b.open("/catalog/ours/wiki")
	b.click("Show the project's passwords")
	values := strings.TrimSpace(brain.ltc("catalog", "values", "wiki"))
	b.until("the password is shown", `[...document.querySelectorAll('textarea')].some((e) => e.value === `+js(values)+`)`)
	b.review("template")
}
