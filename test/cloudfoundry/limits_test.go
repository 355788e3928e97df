package cloudfoundry_test

import (
	"archive/zip"
	"bytes"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/test/tier"
)

func TestRecordsAreLimitedForEachSpace(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	_, other := p.newSpace("other")
	create := func(name, space string) (int, string) {
		return p.send(p.Ready.Token, "POST /v3/apps", fmt.Sprintf(`{"name":%q,"metadata":{"annotations":{"a":%q}},
			"relationships":{"space":{"data":{"guid":%q}}}}`, name, strings.Repeat("x", 1_000_000), space))
	}

	for i := range 17 {
		if status, answer := create(fmt.Sprint("a", i), p.space); (status == http.StatusCreated) != (i < 16) {
			t.Fatalf("app %d: got %d %.200s", i, status, answer)
		}
	}

	if status, answer := create("a", other); status != http.StatusCreated {
		t.Errorf("in another space: got %d %.200s", status, answer)
	}

	first := try(p.cf.Applications.ListAll(t.Context(), nil)).or(t)[0]
	try(p.cf.Applications.Delete(t.Context(), first.GUID)).or(t)
	if status, answer := create("again", first.Relationships.Space.Data.GUID); status != http.StatusCreated {
		t.Errorf("after a deletion: got %d %.200s", status, answer)
	}
}

func TestUploadsWithTooManyFilesAreRefused(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	a := try(p.cf.Applications.Create(ctx, resource.NewAppCreate("web", p.space))).or(t)
	upload := func(files int) result[*resource.Package] {
		var bits bytes.Buffer
		z := zip.NewWriter(&bits)
		for i := range files {
			try(z.CreateRaw(&zip.FileHeader{Name: strconv.Itoa(i)})).or(t)
		}
		check(t, z.Close())
		return try(p.cf.Packages.Upload(ctx, try(p.cf.Packages.Create(ctx, resource.NewPackageCreate(a.GUID))).or(t).GUID, &bits))
	}
	upload(150_000).or(t)
	upload(200_000).fails(t, "too many files")
}
