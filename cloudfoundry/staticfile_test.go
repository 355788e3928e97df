package cloudfoundry

import (
	"archive/zip"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/operation"
	cfresource "github.com/cloudfoundry/go-cfclient/v3/resource"
)

func archiveOf(t testing.TB, files map[string]string) *archive {
	var data bytes.Buffer
	w := zip.NewWriter(&data)
	for name, content := range files {
		f, _ := w.Create(name) // a buffer takes everything
		io.WriteString(f, content)
	}
	w.Close()
	z, err := zip.NewReader(bytes.NewReader(data.Bytes()), int64(data.Len()))
	if err != nil {
		t.Fatal(err)
	}
	return &archive{files: z.File}
}

func FuzzStaticSite(f *testing.F) {
	const ann, everything = "ann:$apr1$salt$0123456789012345678901", ".env .well-known/a Staticfile manifest.yml www/.git/config www/a"
	for _, c := range []struct{ staticfile, passwords, want string }{
		{"", "", "none: .well-known/a Staticfile www/a"},
		{"", "# users\r\n" + ann + ":a comment\r\n\r\nbob:{PLAIN}marker", "password for ann, bob: .well-known/a Staticfile www/a"},
		{"root: ./www/ # built", ann, "password for ann: .env .well-known/a Staticfile manifest.yml www/a"},
		{"root: www\nhost_dot_files: true\npushstate: enabled", "", "none: " + everything},
		{"force_https: 'true'\nhttp_strict_transport_security: true\nhttp_strict_transport_security_preload: true", "",
			"HTTPS only; HSTS max-age=31536000; preload:"},
		{"location_include: includes/*.conf", "", "can't have location_include"},
		{"force_https: [", "", "not valid YAML"},
		{"", "\n", "Staticfile.auth has no users"},
		{"", "ann:rl0uE5HPYZ1bo", "Staticfile.auth can't be used"}, // crypt
		{"", "ann:$6$rounds=999999999$salt$" + strings.Repeat("a", 86), "Staticfile.auth can't be used"},
		{"", "ann:$2y$17$" + strings.Repeat("a", 53), "takes too long"},
		{"", strings.Repeat("#", maxInfoBytes) + "\n" + ann, "at most 32 KiB"},
	} {
		files := map[string]string{}
		for name := range strings.FieldsSeq(everything) {
			files[name] = ""
		}

		files["Staticfile"] = c.staticfile
		if c.passwords != "" {
			files[passwordFile] = c.passwords
		}

		site, err := readStaticSite(archiveOf(f, files), nil, nil)
		got := fmt.Sprint(err)
		if err == nil {
			got = site.access.String() + ": " + strings.Join(slices.DeleteFunc(slices.Sorted(maps.Keys(files)), site.hides), " ")
		}
		if !strings.Contains(got, c.want) || strings.Contains(fmt.Sprint(site.access.BasicAuth, err), "marker") {
			f.Errorf("%q with %.40q: got %s, want %s", c.staticfile, c.passwords, got, c.want)
		}
		f.Add(c.staticfile, c.passwords)
	}

	f.Fuzz(func(t *testing.T, staticfile, passwords string) {
		site, err := readStaticSite(archiveOf(t, map[string]string{"Staticfile": staticfile, passwordFile: passwords}), nil, nil)
		if err == nil && (len(site.access.BasicAuth) == 0 || !site.hides(passwordFile)) {
			t.Errorf("the site has no password, or serves its hashes: %+v", site)
		}
	})
}

// keysOf returns the names that the fields of a struct have in a format, including embedded fields.
func keysOf(typ reflect.Type, format string) (keys []string) {
	for _, f := range reflect.VisibleFields(typ) {
		name, _, _ := strings.Cut(f.Tag.Get(format), ",")
		if !f.Anonymous {
			keys = append(keys, cmp.Or(name, strings.ToLower(f.Name)))
		}
	}
	return keys
}

// Keys that we don't know are ignored, as clients pass on whatever they have. When Cloud Foundry's own client learns a new one,
// somebody must decide whether it restricts access: then it has to work or be refused.
func TestIgnoredKeysRestrictNoAccess(t *testing.T) {
	for _, c := range []struct {
		theirs, ours any
		format       string
		harmless     string
	}{
		{operation.AppManifest{}, manifestApp{}, "yaml", "path readiness-health-invocation-timeout"},
		{operation.AppManifestRoute{}, manifestRoute{}, "yaml", ""},
		{operation.AppManifestService{}, manifestService{}, "yaml", "parameters"},
		{cfresource.AppCreate{}, appRequest{}, "json", ""},
		{cfresource.ProcessUpdate{}, processRequest{}, "json", ""},
		{cfresource.ProcessScale{}, scaleRequest{}, "json", ""},
		{cfresource.TaskCreate{}, taskRequest{}, "json", ""},
		{cfresource.RouteCreate{}, routeRequest{}, "json", ""},
		{cfresource.OrganizationCreate{}, nameRequest{}, "json", ""},
		{cfresource.SpaceCreate{}, nameRequest{}, "json", ""},
		{cfresource.SecurityGroupRule{}, securityRule{}, "json", ""},
	} {
		known := append(keysOf(reflect.TypeOf(c.ours), "json"), strings.Fields(c.harmless)...)
		for _, key := range keysOf(reflect.TypeOf(c.theirs), c.format) {
			if !slices.Contains(known, key) {
				t.Errorf("%T has the key %s: read it, or list it as harmless", c.theirs, key)
			}
		}
	}
}
