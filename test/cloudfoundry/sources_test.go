package cloudfoundry_test

import (
	"archive/zip"
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/test/tier"
)

func zipWith(t *testing.T, name string) []byte {
	var bits bytes.Buffer
	z := zip.NewWriter(&bits)
	try(z.Create(name)).or(t)
	check(t, z.Close())
	return bits.Bytes()
}

func TestSourcesAreCopiedAndImported(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	a := try(p.cf.Applications.Create(ctx, resource.NewAppCreate("web", p.space))).or(t)

	want := func(guid string, bits []byte) {
		t.Helper()
		if _, got := p.send(p.Ready.Token, "GET /v3/packages/"+guid+"/download", ""); got != string(bits) {
			t.Errorf("got %q, want %q", got, bits)
		}
	}

	bits := zipWith(t, "uploaded")
	first := try(p.cf.Packages.Create(ctx, resource.NewPackageCreate(a.GUID))).or(t).GUID
	try(p.cf.Packages.Upload(ctx, first, bytes.NewReader(bits))).or(t)
	second := try(p.cf.Packages.Copy(ctx, first, a.GUID)).or(t).GUID
	try(p.cf.Packages.Delete(ctx, first)).or(t)
	want(second, bits)

	bits = zipWith(t, "older")
	old := filepath.Join(p.Brain.DataDir, "brain", "cloudfoundry", second+".zip")
	check(t, os.WriteFile(old, bits, 0o600))
	p.Brain.Stop()
	p.Brain.Start()
	want(second, bits)
	if _, err := os.Stat(old); err == nil {
		t.Error("the old file is still there")
	}
}
