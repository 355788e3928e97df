package migrations

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"strings"
)

// enforceSpaceQuotas gives projects the quotas that 0.1.0 only recorded for their spaces and organizations. Limits that an admin has set
// with ltc stay. Later versions did this at their first start with Cloud Foundry's API, and left a row that says so.
func enforceSpaceQuotas(d *Data) {
	_, isDone := d.Rows["records/upgrade/quotas"]
	d.Delete("records/upgrade", "quotas")
	if isDone {
		return
	}

	for _, space := range d.Each("records/space") {
		name, org := space.Text("Project"), space.Text("Org")
		own := enforcedLimits(d, space.Text("Quota"))
		shared := enforcedLimits(d, cmp.Or(d.Get("records/org", org).Text("Quota"), derivedGUID(d, "quota")))

		// New projects from ltc join the default organization without a quota, so that can't have one.
		if org == derivedGUID(d, "org", "") {
			shared = nil
		}
		if name == "" || len(own)+len(shared) == 0 {
			continue
		}

		project := Object{"name": name}
		maps.Copy(project, d.Get("projects", name))
		if len(own) > 0 {
			maps.Copy(own, project.Object("quota"))
			project["quota"] = own
		}
		if len(shared) > 0 && project.Object("shared_quota").Text("name") == "" {
			shared["name"] = org
			project["shared_quota"] = shared
		}
		d.Put("projects", name, project)
	}
}

// enforcedLimits returns the limits of a Cloud Foundry quota that a project can have.
func enforcedLimits(d *Data, guid string) Object {
	recorded := d.Get("records/quota", guid).Object("Limits")
	limits := Object{}
	for from, to := range map[string]string{"apps.total_memory_in_mb": "memory_mb", "apps.total_instances": "instances"} {
		if recorded[from] != nil && recorded.Int(from) >= 0 {
			limits[to] = recorded.Int(from)
		}
	}
	return limits
}

// derivedGUID returns the GUID of something that Cloud Foundry's API has in every cluster.
func derivedGUID(d *Data, parts ...string) string {
	h := sha256.Sum256([]byte(string(d.Rows["cluster/id"]) + "\x00" + strings.Join(parts, "\x00")))
	h[6], h[8] = h[6]&0x0f|0x80, h[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
}
