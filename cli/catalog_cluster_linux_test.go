package cli

import (
	"strings"
	"testing"

	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestCatalog(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	all := []exchange{
		{`mkdir -p t/wiki t/root taken; touch t/root/template.toml taken/notes
		echo 'services: {web: {image: IMAGE, privileged: true}}' > t/root/compose.yaml
		echo 'services: {web: {image: IMAGE, environment: [KEY, A=one]}}' > t/wiki/compose.yaml
		echo 'config = {env = ["KEY=${password}"], domains = [{serviceName = "web", port = 8080}]}' > t/wiki/template.toml`, ""},
		{"!ltc catalog deploy wiki", "has no catalogue"},
		{"ltc catalog add ours t; ltc catalogue add more t", "has 2 templates"},
		{"!ltc catalog update ours", "'ltc catalog update ours DIR'"},
		{"!ltc catalog show wiki", "use more/wiki or ours/wiki"},
		{"ltc catalog show ours/wiki", "//web-wiki."},
		{"ltc catalog remove more; ltc templates -q", "ours/root\nours/wiki"},

		{"!ltc catalog deploy root", "nothing was created"},
		{"!ltc catalog deploy wiki taken", "already has other files"},
		{"!ltc catalog deploy wiki --host 'a b'", "invalid host"},
		{"ltc catalog deploy wiki --dry-run", "Would create web.wiki"},
		{"test ! -e root; test ! -e wiki; ltc env list", "No variables"},

		{"ltc catalog deploy wiki --project docs", "docs is deployed.\nhttp://web-docs."},
		{"ltc catalog values docs KEY | tee key | wc -c", "17"},
		{"!grep -rf key docs", ""},
		{"ltc catalog export wiki copy --project docs; diff -r docs copy", ""},
		{"ltc deploy docs", "web.docs unchanged"},
		{"sed -i s/one/two/ copy/compose.yaml; ltc deploy copy; ltc status web.docs --show-env | tee out; grep -f key out", "two"},
		{"!ltc catalog deploy wiki --project docs", "already has apps"},
		{"!ltc catalog export root other --project docs", "already has apps"},
		{"ltc catalog export wiki --project adapted; ltc catalog values adapted KEY | wc -c", "\n17"},
		{"ltc catalog deploy wiki --dry-run -e TYPO=x", "TYPO isn't one of the template's variables"},
	}

	dir := t.TempDir()
	for i, e := range all {
		line := strings.TrimPrefix(e.line, "!")
		all[i].line = strings.TrimSuffix(e.line, line) + "cd " + dir + "; " + line
	}
	newUser(t, clustertest.NewWithCell(t)).play(all)
}
