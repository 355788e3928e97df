package cloudfoundry_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/app"
	"lattice/test/tier"
)

func TestSpacesGetTheirDomains(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	org, space := p.newSpace("shop")
	private := resource.NewDomainCreate("shop.example")
	private.Relationships = &resource.DomainRelationships{Organization: &resource.ToOneRelationship{Data: &resource.Relationship{GUID: org}}}
	domains := map[string]string{
		"private": try(p.cf.Domains.Create(ctx, private)).or(t).GUID,
		"shared":  try(p.cf.Domains.Create(ctx, resource.NewDomainCreate("shared.example"))).or(t).GUID,
		"cluster": try(p.cf.Organizations.GetDefaultDomain(ctx, org)).or(t).GUID,
	}
	p.newSpace("bank")
	has := func(project, domain string) bool {
		all := try(p.Projects(ctx)).or(t)
		return slices.ContainsFunc(all, func(x app.Project) bool { return x.Name == project && slices.Contains(x.Domains, domain) })
	}
	if has("bank", "shop.example") || !has("bank", "shared.example") {
		t.Errorf("got %+v", try(p.Projects(ctx)).or(t))
	}

	ann := p.addUser("ann", "editor", "shop")
	for _, tt := range []struct {
		host, domain string
		want         int
	}{
		{"www", "private", http.StatusCreated}, {"*", "private", http.StatusCreated},
		{"www", "shared", http.StatusCreated}, {"*", "shared", http.StatusForbidden},
		{"www", "cluster", http.StatusCreated}, {"*", "cluster", http.StatusForbidden}, {"www-bank", "cluster", http.StatusForbidden},
	} {
		const format = `{"host":%q,"relationships":{"space":{"data":{"guid":%q}},"domain":{"data":{"guid":%q}}}}`
		if status, text := p.send(ann, "POST /v3/routes", fmt.Sprintf(format, tt.host, space, domains[tt.domain])); status != tt.want {
			t.Errorf("%s in the %s domain: got %d %s", tt.host, tt.domain, status, text)
		}
	}

	try(p.cf.Domains.Delete(ctx, domains["private"])).or(t)
	if has("shop", "shop.example") {
		t.Error("shop still has the deleted domain")
	}
}
