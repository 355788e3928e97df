package app

import (
	"strings"
	"testing"
)

var gitAddresses = map[string]GitAddress{
	"https://example.com/team/shop.git":   {HostPort: "example.com:443", Path: "/team/shop.git"},
	"https://[::1]:3000/My%20Shop":        {HostPort: "[::1]:3000", Path: "/My Shop"},
	"git@example.com:team/shop.git":       {SSH: true, User: "git", HostPort: "example.com:22", Path: "team/shop.git"},
	"example.com:/srv/shop":               {SSH: true, User: "git", HostPort: "example.com:22", Path: "/srv/shop"},
	"ssh://ann@example.com:2222/~/shop":   {SSH: true, User: "ann", HostPort: "example.com:2222", Path: "~/shop"},
	"http://example.com/shop":             {},
	"git://example.com/shop":              {},
	"file:///etc":                         {},
	"/srv/shop":                           {},
	"ext::sh -c id":                       {},
	"fd::3":                               {},
	"ssh://-oProxyCommand=id/shop":        {},
	"git@example.com:--upload-pack=id":    {},
	"git@example.com:shop';id'":           {},
	"ssh://ann:hush@example.com/shop":     {},
	"https://ann:hush@example.com/a#main": {},
	"https://example.com:99999/shop":      {},
}

func TestParseGitAddress(t *testing.T) {
	for text, want := range gitAddresses {
		got, err := ParseGitAddress(text)
		if (err != nil) != (want == GitAddress{}) || (err == nil && got != want) || (err != nil && strings.Contains(err.Error(), "hush")) {
			t.Errorf("%s: got %+v, %v", text, got, err)
		}
	}
}

func FuzzParseGitAddress(f *testing.F) {
	for text := range gitAddresses {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if a, err := ParseGitAddress(text); err == nil && (a.Path[0] == '-' || strings.ContainsAny(a.Path, "'\"$`\\\n")) {
			t.Errorf("got %+v", a)
		}
	})
}

func TestRepositorySettings(t *testing.T) {
	for _, c := range [][3]string{{"ann:hush@", "", "ann:hush"}, {"hush@", "", "hush"}, {"ann@", "hush", "ann:hush"}, {"", "hush", "hush"}} {
		r := Repository{URL: "https://" + c[0] + "example.com/shop", Token: c[1]}.WithDefaults()
		if r.URL != "https://example.com/shop" || r.Token != c[2] {
			t.Errorf("%v: got %+v", c, r)
		}
	}

	for i, r := range []Repository{
		{Path: "a/../../b"}, {Path: ".."}, {Branch: "-x"}, {Branch: "a b"}, {Interval: 1}, {HostKey: "SHA256:x"},
		{Variables: map[string]string{"A=B": ""}}, {Token: strings.Repeat("x", 1<<17)},
	} {
		r.Project = "shop"
		r.URL = "https://example.com/shop"
		if r.WithDefaults().Validate() == nil {
			t.Errorf("case %d is valid", i)
		}
	}
}
