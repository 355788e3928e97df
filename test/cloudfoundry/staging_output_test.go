package cloudfoundry_test

import (
	"strings"
	"testing"

	"lattice/test/tier"
)

func TestAuditorsDoNotSeeTheOutputOfStaging(t *testing.T) {
	tier.Integration(t)
	p := newStagingPlatform(t)
	guid := p.newApp("web", "instances: 1")
	b, _ := p.stage(p.upload(guid, map[string]string{"Dockerfile": "", "fail": onPurpose}))
	developer := p.addUser("developer", "editor", "default")
	auditor := p.addUser("auditor", "viewer", "default")

	for path, output := range map[string]string{"/v3/builds/" + b.GUID: onPurpose, "/v3/builds": onPurpose, "/api/v1/read/" + guid: `"STG"`} {
		p.Wait("the developer sees the output at "+path, func() bool {
			_, text := p.do(developer, "GET "+path, "")
			return strings.Contains(text, output)
		})
		if resp, text := p.do(auditor, "GET "+path, ""); resp.StatusCode != 200 || strings.Contains(text, output) {
			t.Errorf("%s: the auditor gets %d %s", path, resp.StatusCode, text)
		}
	}
}
