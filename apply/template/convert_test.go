package template

import (
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"lattice/app"

	"go.yaml.in/yaml/v4"
)

const (
	oneService = "services: {web: {image: web}}"
	webDomain  = "[[config.domains]]\nserviceName = 'web'\nport = 80\n"
	secretFile = `
variables.key = "${password}"
config.mounts = [{filePath = "/conf/a.ini", content = "key=${key} $1 ${HOME}"}, {filePath = "./conf/b.ini", content = "$$ ${HOME}"}, {}]`
)

func shop() Target {
	return Target{Project: "shop", Routers: app.Routers{Domain: "lab.test", HTTPPort: 8080, HTTPSPort: 443}}
}

func convert(t *testing.T, target Target, compose, config string) Project {
	t.Helper()
	p, err := Source{Compose: compose, Config: config}.Convert(target)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func decode(t *testing.T, text string) (document map[string]any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		t.Fatalf("%v:\n%s", err, text)
	}
	return document
}

func TestComposeFiles(t *testing.T) {
	const mounted = "configs: [{source: files-conf-a-ini, target: /c/a.ini}]"
	const declared = "\nconfigs: {files-conf-a-ini: {content: 'key=${KEY} $$1 $${HOME}'}}"
	for _, c := range []struct{ name, compose, config, want string }{
		{
			"a route needs no ports", "version: '3'\nname: other\n" + oneService, webDomain,
			"services: {web: {image: web, x-lattice: {routes: ['web-shop.lab.test:80']}}}",
		},
		{
			"only fixed ports without a route stay public",
			"services: {web: {ports: ['81:80', '80:80/udp']}, db: {ports: [5432, '${P:-1}', {target: 2}]}, mail: {ports: ['25:25']}}", webDomain,
			`services: {web: {ports: ['80:80/udp'], expose: ['80'], x-lattice: {routes: ['web-shop.lab.test:80']}},
  db: {expose: ['5432', '${P:-1}', '2']}, mail: {ports: ['25:25'], x-lattice: {routes: []}}}`,
		},
		{
			"a route isn't inherited", "services: {web: &a {image: web, user: a}, job: {user: b, <<: [*a]}}", webDomain,
			"services: {web: {image: web, user: a, x-lattice: {routes: ['web-shop.lab.test:80']}}, job: {image: web, user: b}}",
		},
		{
			"the app's own URL gets the port", "services: {web: {command: 'http://${H}/a http://$H:1 http://db'}}",
			"config.env.H = '${domain}'\n" + webDomain,
			"services: {web: {command: 'http://${H}:8080/a http://$H:1 http://db', x-lattice: {routes: ['web-shop.lab.test:80']}}}",
		},
		{
			"Dokploy's network", oneService + "\nnetworks: {dokploy-network: {external: true}, own: {name: own}, other: }", "",
			oneService + "\nnetworks: {dokploy-network: {}, own: {}, other: }",
		},
		{
			"a random port", "services: {db: {ports: ['${P}:1']}}", "variables.P = '${randomPort}'",
			"services: {db: {expose: ['1']}}",
		},
		{
			"a file with a secret", "services: {web: {volumes: [{type: bind, source: ../files/conf/a.ini, target: /c/a.ini}]}}", secretFile,
			"services: {web: {" + mounted + "}}" + declared,
		},
		{
			"in a writable directory", "services: {web: {volumes: ['../files/conf:/c']}}", secretFile,
			"services: {web: {volumes: ['./files/conf:/c'], " + mounted + "}}" + declared,
		},
		{
			"in a read-only directory", "services: {web: {volumes: ['../files/conf/:/c:z,ro']}}", secretFile,
			"services: {web: {volumes: ['./files/conf/b.ini:/c/b.ini:ro'], " + mounted + "}}" + declared,
		},
	} {
		got := convert(t, shop(), c.compose, c.config).Files[ComposeFile]
		if !reflect.DeepEqual(decode(t, got), decode(t, "name: shop\n"+c.want)) {
			t.Errorf("%s: got\n%s", c.name, got)
		}
	}
}

func TestFilesHaveNoSecrets(t *testing.T) {
	p := convert(t, shop(), "# hello\n"+oneService, secretFile)
	if !strings.Contains(p.Files[ComposeFile], "# hello") {
		t.Error("the comment is gone")
	}

	delete(p.Files, ComposeFile)
	want := map[string]string{"files/conf/a.ini": "key=${KEY} $1 ${HOME}", "files/conf/b.ini": "$$ ${HOME}"}
	if !maps.Equal(p.Files, want) || len(p.Variables["KEY"]) != 16 {
		t.Errorf("got %q and %q", p.Files, p.Variables)
	}
}

func TestVariables(t *testing.T) {
	target := shop()
	target.Known = map[string]string{"PASS": "mine", "UNRELATED": "x"}
	for config, want := range map[string]map[string]string{
		`config.env = {A = 1, B = true, mounts = [], COMPOSE_FILE = "x"}`:              {"A": "1", "B": "true"},
		`config.env = ["# A=1", "", "B='x # y'", "C=z # remark", {D = "a=b"}]`:         {"B": "x # y", "C": "z", "D": "a=b"},
		`config.env = ["A=${B}${C:-c}${A}", "B=${B}"]` + "\nvariables.B = 'b'":         {"A": "bc", "B": "b"},
		`config.env = ["PASS=${password}", "URL=${PASS}@db"]`:                          {"PASS": "mine", "URL": "mine@db"},
		`config.env = ["PASS=${p}", "URL=${p}@db"]` + "\nvariables.p = '${hash}'":      {"PASS": "mine", "URL": "mine@db"},
		`variables = {tag = "${TAG:-1}", unused = "2"}`:                                {"tag": "1"},
		"[config]\nmounts = []\n" + `env = ["A=\$\\", 'B=\$']` + "\n[[config.mounts]]": {"A": `\$\`, "B": `\$`},
	} {
		if got := convert(t, target, "services: {web: {image: 'web:${tag}$$unused'}}", config).Variables; !maps.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", config, got, want)
		}
	}
}

func TestHosts(t *testing.T) {
	target := shop()
	target.Host = "www.example.com"
	p := convert(t, target, "services: {web: {}, My_API: {}}", `
variables = {main = "${domain}", api = "${domain}", alias = "${api}"}
config.env.URLS = "https://${main},http://${api}/v1"
config.domains = [
  {serviceName = "web", port = 80, host = "${main}", path = "/"},
  {serviceName = "My_API", port = "81", host = "${alias}"},
  {serviceName = "My_API", port = 81, host = "${main}", path = "/api"},
  {serviceName = "My_API", port = 82, host = "s3.${api}"},
  {serviceName = "My_API", port = 83, host = "bank.example.org"},
]`)

	want := []string{"https://www.example.com", "http://my-api-shop.lab.test:8080", "https://www.example.com/api",
		"http://s3.my-api-shop.lab.test:8080", "http://my-api2-shop.lab.test:8080"}
	if !slices.Equal(p.URLs, want) || p.Variables["URLS"] != want[0]+","+want[1]+"/v1" {
		t.Errorf("got %q and %q", p.URLs, p.Variables)
	}
}

func TestBrokenTemplatesSayWhy(t *testing.T) {
	for want, s := range map[string]Source{
		"has no Compose file":      {},
		"Compose file is invalid":  {Compose: "{"},
		"has no services":          {Compose: "[a]"},
		"has no settings":          {Compose: "services: {web: }"},
		"too deeply nested":        {Compose: "services: &a {a: *a, b: *a}"},
		"template.toml is invalid": {Compose: oneService, Config: "["},
		"Compose file lacks":       {Compose: "services: {db: {}}", Config: webDomain},
		"stripped":                 {Compose: oneService, Config: webDomain + "path = '/a'\nstripPath = true"},
		"a file in the project":    {Compose: oneService, Config: "config.mounts = [{filePath = '../.git/config', content = 'x'}]"},
		"repository's metadata":    {Compose: oneService, Config: "config.mounts = [{filePath = 'a/.git/description', content = 'x'}]"},
		"too many entries":         {Compose: oneService, Config: strings.Repeat("# =\n", 5*maxEntries)},
		"mounted under volumes":    {Compose: oneService + "\nsecrets: {a: {file: ../files/conf/a.ini}}", Config: secretFile},
	} {
		if _, err := s.Convert(shop()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzConvert(f *testing.F) {
	f.Add("services: {web: &a {ports: [80], volumes: ['../files/conf:/c:ro']}, b: {<<: *a}}", secretFile+"\n"+webDomain)
	f.Add(oneService, `config.env = ["A=http://${domain}\$"]`)
	f.Fuzz(func(t *testing.T, compose, config string) {
		p, err := Source{Compose: compose, Config: config}.Convert(shop())
		if err != nil {
			return
		}
		for name := range p.Files {
			if !fs.ValidPath(name) {
				t.Errorf("%q is outside the project", name)
			}
		}

		again := shop()
		again.Known = p.Variables
		if got := convert(t, again, compose, config).Variables; !maps.Equal(got, p.Variables) {
			t.Errorf("%q became %q", p.Variables, got)
		}
	})
}

func FuzzTextSurvivesEncoding(f *testing.F) {
	for _, seed := range []string{"a\n  b\n", "\n\ta\n", "  a\nb", "true", "a\n\n\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ToValidUTF8(text, "")
		encoded, err := encodeDocument(mapping("content", text))
		if err != nil || decode(t, encoded)["content"] != text {
			t.Errorf("%q became %q, %v", text, encoded, err)
		}
	})
}

func TestURLsHaveHTTPSWhereThereIsACertificate(t *testing.T) {
	target := shop()
	target.Routers.Certified = []string{"*.lab.test"}
	config := "variables.main = '${domain}'\nconfig.env = ['SITE=http://${main}/a', 'DB=http://db:80']\n" + webDomain + "host = '${main}'"
	p := convert(t, target, oneService, config)
	const want = "https://web-shop.lab.test"
	if p.Variables["SITE"] != want+"/a" || p.Variables["DB"] != "http://db:80" || p.URLs[0] != want {
		t.Errorf("got %v and %v", p.Variables, p.URLs)
	}
}
