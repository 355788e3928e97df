package cloudfoundry

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"lattice/app/buildpacks"
)

func FuzzBuildpackNames(f *testing.F) {
	const github = "https://github.com/cloudfoundry/"
	for _, c := range []struct{ name, want, says string }{ // without want, the name is refused
		{"python_buildpack", "python", ""},
		{"Java_Buildpack_Offline", "java", ""},
		{"nodejs_buildpack_cflinuxfs4", "nodejs", ""},
		{"dotnet_core_buildpack", "dotnet-core", ""},
		{"staticfile-buildpack", "web-servers", ""},
		{"binary_buildpack_offline", binaryBuildpack, ""},
		{"java_buildpack_v4_50", "java", "counts as java_buildpack"},
		{"sap_java_buildpack_jakarta", "java", "counts as java_buildpack"},
		{"liberty-for-java", "java", "counts as java_buildpack"},
		{"sdk-for-nodejs", "nodejs", "counts as nodejs_buildpack"},
		{github + "python-buildpack.git", "python", ""},
		{github + "dotnet-core-buildpack/", "dotnet-core", ""},
		{github + "go-buildpack#master", "go", ""},
		{github + "apt-buildpack", aptBuildpack, ""},
		{"http://www.GitHub.com/CloudFoundry/Ruby-Buildpack.git/", "ruby", ""},
		{"git@github.com:cloudfoundry/php-buildpack.git", "php", ""},
		{"git://github.com/cloudfoundry-community/staticfile-buildpack", "web-servers", ""},
		{"https://ann:marker@github.com/cloudfoundry/nodejs-buildpack.git#v1.8.0", "nodejs", "#v1.8.0 is ignored"},
		{github + "java-buildpack/releases/download/v4.50/java-buildpack-v4.50.zip", "java", "is ignored"},
		{"https://buildpacks.cloudfoundry.org/x/go_buildpack-cflinuxfs4-v1.10.zip", "go", "is ignored"},
		{"https://github.com/paketo-buildpacks/procfile", "procfile", ""},
		{"docker://gcr.io/paketo-buildpacks/nodejs", "nodejs", ""},
		{"docker://paketobuildpacks/java:12", "java", "is ignored"},
		{"urn:cnb:builder:acme/go@1.2", "acme/go@1.2", ""},
		{"shell", "shell", ""},
		{"https://ann:marker@github.com/ann/python-buildpack?token=marker", "", "Name python_buildpack instead"},
		{"https://github.com.example.com/cloudfoundry/go-buildpack", "", "not supported"},
		{github + "../ann/go-buildpack", "", "not supported"},
		{github + "multi-buildpack", "", "not supported"},
		{"https://ann:marker@git hub/", "", "not valid"},
		{"hwc_buildpack", "", "no counterpart"},
		{buildpacks.AptBuildpack, "", "no counterpart"},
		{buildpacks.DetectedBuildpacks, "", "no counterpart"},
	} {
		var w warnings
		p, err := resolveBuildpack(c.name, &w)
		got := strings.TrimPrefix(p.id, "paketo-buildpacks/")
		says := strings.Join(w, " ")

		if err != nil {
			says = err.Error()
		} else if got == "" {
			got = p.name
		}
		if got != c.want || !strings.Contains(says, c.says) || (says == "") != (c.says == "") || strings.Contains(says, "marker") {
			f.Errorf("%s: got %q and %q, want %q and %q", c.name, got, says, c.want, c.says)
		}
		f.Add(c.name)
	}

	f.Fuzz(func(t *testing.T, name string) {
		p, err := resolveBuildpack(name, new(warnings))
		if err == nil && (p == buildpack{} || strings.ContainsAny(p.id, "*?: ")) {
			t.Errorf("got %+v", p)
		}
	})
}

type textByName = map[string]string

// describePlan returns the buildpacks, the variables that aren't in env, and the added files.
func describePlan(p stagingPlan, env textByName) string {
	parts := map[buildKind][]string{withBuildpacks: slices.Clone(p.order), withDockerfile: {"Dockerfile"}, asItIs: {"as it is"}}[p.kind]
	for _, name := range slices.Sorted(maps.Keys(p.env)) {
		if p.env[name] != env[name] {
			parts = append(parts, name+"="+p.env[name])
		}
	}

	for _, name := range slices.Sorted(maps.Keys(p.files)) {
		parts = append(parts, name+": "+strings.ReplaceAll(p.files[name], "\n", "|"))
	}
	return strings.ReplaceAll(strings.Join(parts, " "), "paketo-buildpacks/", "")
}

func TestPlanStaging(t *testing.T) {
	const nginx = "BP_WEB_SERVER=nginx "
	for _, c := range []struct {
		names      string
		files, env textByName
		want       string   // the plan, or with ! a part of the error
		warnings   []string // a part of each
	}{
		{names: "default null"},
		{files: textByName{"Dockerfile": "", "apt.yml": "packages: [a]", "runtime.txt": "x"}, want: "Dockerfile"},
		{names: "binary_buildpack", files: textByName{"Dockerfile": ""}, want: "as it is"},
		{names: "nodejs_buildpack python_buildpack", files: textByName{"package.json": ""}, want: "nodejs python"},
		{names: "nodejs_buildpack python_buildpack", want: "nodejs? python", warnings: []string{"no package.json"}},
		{names: "java_buildpack java_buildpack_offline", want: "java"},
		{names: "python_buildpack binary_buildpack", files: textByName{"Pipfile": "", "Procfile": ""}, want: "python procfile?"},
		{names: strings.Repeat("go_buildpack ", maxBuildpacks+1), want: "!at most 20"},

		{files: textByName{"Procfile": "\ufeffweb: rake\r\n  db:migrate"}},
		{files: textByName{"Procfile": "web: a\nclock b"}, want: "!Procfile: line 2"},
		{files: textByName{"Staticfile": "root: gr\xfcn"}, want: "!Staticfile: line 1 has bytes"},
		{files: textByName{"Staticfile": "\ufeffpushstate: True\r\n"}, want: nginx + "BP_WEB_SERVER_ENABLE_PUSH_STATE=true BP_WEB_SERVER_ROOT=."},
		{files: textByName{"buildpack.yml": "nginx: {version: stable}"}, warnings: []string{"buildpack.yml is ignored"}},
		{names: "nodejs_buildpack", files: textByName{"Staticfile": "", ".profile": ""}, want: "nodejs"},
		{files: textByName{"Staticfile": "", ".profile.d/a.sh": ""}, want: nginx + "BP_WEB_SERVER_ROOT=.", warnings: []string{"don't run"}},

		{names: "apt_buildpack ruby_buildpack", files: textByName{"apt.yml": "cleancache: true\ntruncatesources: true\nkeys: [https://k]\n" +
			"repos: [deb http://a jammy main, {name: deb http://b jammy main, priority: 100}]\npackages: [jq, 'https://x/y.deb']"},
			want:     "*/apt ruby Aptfile: :repo:key https://k|:repo:deb http://a jammy main|:repo:deb http://b jammy main|jq|https://x/y.deb|",
			warnings: []string{"truncatesources", "priority"}},
		{files: textByName{"apt.yml": "packages: [jq]"}, want: "*/apt * Aptfile: jq|"},
		{names: "apt_buildpack binary_buildpack", files: textByName{"apt.yml": "packages: [jq]"}, want: "*/apt Aptfile: jq|"},
		{names: "apt_buildpack binary_buildpack", want: "as it is", warnings: []string{"no apt.yml"}},
		{names: "apt_buildpack ruby_buildpack", files: textByName{"Aptfile": "jq"}, want: "*/apt ruby"},
		{files: textByName{"apt.yml": "packages: [jq]", "Aptfile": ""}, want: "*/apt *", warnings: []string{"Aptfile is used"}},
		{files: textByName{"apt.yml": "packages:"}},
		{files: textByName{"apt.yml": "packages: jq"}, want: "!must be a list"},
		{files: textByName{"apt.yml": `packages: ["a\nb"]`}, want: "!one line"},
		{files: textByName{"apt.yml": "["}, want: "!not valid YAML"},

		{env: textByName{"JBP_CONFIG_OPEN_JDK_JRE": "{ jre: { version: 17.+ }, memory_calculator: { stack_threads: 50, headroom: 5 } }"},
			want: "BPL_JVM_HEAD_ROOM=5 BPL_JVM_THREAD_COUNT=50 BP_JVM_VERSION=17"},
		{env: textByName{"JBP_CONFIG_OPEN_JDK_JRE": "[jre: {version: 1.8.0_+}, memory_calculator: {memory_sizes: {heap: 1G}}]",
			"JBP_DEFAULT_OPEN_JDK_JRE": "jre: {version: 11.+}"}, want: "BP_JVM_VERSION=8", warnings: []string{"memory_sizes.heap"}},
		{env: textByName{"JBP_CONFIG_SAP_MACHINE_JRE": "version: 21.+", "JBP_CONFIG_COMPONENTS": "jres: [A, B]"},
			want: "BP_JVM_VERSION=21", warnings: []string{"JBP_CONFIG_COMPONENTS: the setting jres", "vendor"}},
		{env: textByName{"JBP_CONFIG_OPEN_JDK_JRE": "jre: {version: 11.+}", "BP_JVM_VERSION": "21"}, warnings: []string{"BP_JVM_VERSION is set"}},
		{env: textByName{"JBP_CONFIG_TOMCAT": "{tomcat: {version: 10.1.+, context_path: /a}, access_logging_support: {access_logging: enabled}}",
			"JBP_CONFIG_SPRING_AUTO_RECONFIGURATION": "{enabled: false}", "JBP_CONFIG_DEBUG": "{suspend: y}"},
			want: "BPL_DEBUG_SUSPEND=true BPL_TOMCAT_ACCESS_LOGGING_ENABLED=true BP_SPRING_CLOUD_BINDINGS_DISABLED=true " +
				"BP_TOMCAT_CONTEXT_PATH=/a BP_TOMCAT_VERSION=10.*"},
		{env: textByName{"JBP_CONFIG_JAVA_OPTS": "{from_environment: true, java_opts: -Dp=$marker}"}, warnings: []string{"not expanded"}},
		{env: textByName{"JBP_CONFIG_A": "{key:marker}", "JBP_CONFIG_B": "marker", "JBP_CONFIG_C": "{marker"},
			warnings: []string{"the setting key is", "JBP_CONFIG_B is ignored", "JBP_CONFIG_C is ignored"}},

		{files: textByName{"runtime.txt": "python-3.12.x\r\n"}, want: "BP_CPYTHON_VERSION=3.12.*"},
		{files: textByName{"runtime.txt": "python-3.11.9"}, want: "BP_CPYTHON_VERSION=3.11.9"},
		{files: textByName{"runtime.txt": "python-3.x"}, env: textByName{"BP_CPYTHON_VERSION": "3.13"}},
		{files: textByName{"runtime.txt": "pypy-7"}, warnings: []string{"runtime.txt is ignored"}},
		{env: textByName{"OPTIMIZE_MEMORY": "true", "GOVERSION": "tip"}, want: "BP_NODE_OPTIMIZE_MEMORY=true", warnings: []string{"GOVERSION"}},
		{names: "go_buildpack", env: textByName{"GOVERSION": "go1.24", "GOPACKAGENAME": "a/b", "GO_LINKER_SYMBOL": "m.v", "GO_LINKER_VALUE": "1"},
			want: "go BP_GO_BUILD_IMPORT_PATH=a/b BP_GO_BUILD_LDFLAGS=-X m.v=1 BP_GO_VERSION=1.24.* BP_KEEP_FILES=*"},
		{files: textByName{"go.mod": "// x\nmodule a/b\n"}, env: textByName{"GO_INSTALL_PACKAGE_SPEC": "a/b/cmd/x ./y a/b"},
			want: "BP_GO_TARGETS=./cmd/x:./y:./. BP_KEEP_FILES=*"},

		{files: textByName{"htdocs/index.php": ""}, want: "BP_PHP_ENABLE_HTTPS_REDIRECT=false BP_PHP_SERVER=httpd BP_PHP_WEB_DIR=htdocs"},
		{names: "php_buildpack", files: textByName{".bp-config/php/a.ini": "", ".extensions/a/b": "", phpOptions: `{"WEB_SERVER": "nginx",
			"PHP_VERSION": "{PHP_83_LATEST}", "WEBDIR": "web", "PHP_EXTENSIONS": ["gd"], "ZEND_EXTENSIONS": ["a b"], "X": 1, "LIBDIR": "{HOME}"}`},
			want: "php BP_PHP_ENABLE_HTTPS_REDIRECT=false BP_PHP_SERVER=nginx BP_PHP_VERSION=8.3.* BP_PHP_WEB_DIR=web " +
				".php.ini.d/bp-config.ini: extension=gd.so|",
			warnings: []string{"LIBDIR", "X is", "ZEND_EXTENSIONS", ".php.ini.d", ".extensions"}},
		{files: textByName{phpOptions: "[]"}, want: "!JSON object"},
		{files: textByName{"index.php": "", ".bp-config/httpd/extra/a.conf": ""}, want: "!.httpd.conf.d"},
		{files: textByName{"index.php": "", ".bp-config/nginx/a.conf": ""}, want: "!.nginx.conf.d"},

		{files: textByName{"Staticfile": "root: dist\npushstate: enabled\nhost_dot_files: true\nforce_https: true\nssi: false"},
			want: nginx + "BP_WEB_SERVER_ENABLE_PUSH_STATE=true BP_WEB_SERVER_LOCATION_PATH=^~ / BP_WEB_SERVER_ROOT=dist"},
		{files: textByName{"Staticfile": "directory: visible\nssi: enabled\nenable_http2: true\n" +
			"status_codes: {404: /a.html, 5xx: /b, 403: 'a;b'}"},
			want: nginx + "BP_WEB_SERVER_INCLUDE_FILE_PATH=.staticfile.conf BP_WEB_SERVER_ROOT=. " +
				".staticfile.conf: autoindex on;|ssi on;|error_page 404 /a.html;|error_page 500 501 502 503 504 505 507 /b;|",
			warnings: []string{"enable_http2", "status_codes.403", "0.18: directory, ssi, status_codes."}},
		{files: textByName{"Staticfile": "ssi: enabled"}, env: textByName{"BP_WEB_SERVER": "httpd"},
			want: "BP_WEB_SERVER_ROOT=.", warnings: []string{"is set: ssi"}},
	} {
		p, err := planStaging(archiveOf(t, c.files), strings.Fields(c.names), c.env)
		name := fmt.Sprint(c.names, c.files, c.env)
		if text, fails := strings.CutPrefix(c.want, "!"); fails != (err != nil) || (fails && !strings.Contains(err.Error(), text)) {
			t.Errorf("%s: got the error %v, want %s", name, err, c.want)
		} else if got := describePlan(p, c.env); !fails && got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, c.want)
		}
		if !slices.EqualFunc(p.warnings, c.warnings, strings.Contains) || strings.Contains(fmt.Sprint(p.warnings), "marker") {
			t.Errorf("%s: got the warnings %q, want %q", name, p.warnings, c.warnings)
		}
	}
}

func TestSiteWithDotFilesHidesItsProfile(t *testing.T) {
	site := staticSite{root: ".", dotFiles: true}
	if !site.hides(".profile") || !site.hides(".profile.d/a.sh") || site.hides(".other") {
		t.Error("only the profile scripts must be hidden")
	}
}

// FuzzPlanStaging puts the same text wherever settings are read.
func FuzzPlanStaging(f *testing.F) {
	for _, text := range []string{"packages: [a]", "status_codes: {404: /a}", "&a [jre: {version: 17.+}, *a]", `{"PHP_EXTENSIONS": ["a"]}`} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		for _, name := range []string{"apt.yml", "Staticfile", "runtime.txt", "go.mod", phpOptions} {
			p, _ := planStaging(archiveOf(t, textByName{name: text}), nil, textByName{"JBP_CONFIG_OPEN_JDK_JRE": text, "GOVERSION": text})
			if config := p.files[siteConfig]; strings.ContainsAny(config, "{}#") || strings.Count(config, ";") != strings.Count(config, "\n") {
				t.Errorf("the Staticfile has added directives: %s", config)
			}
		}
	})
}
