package vcap

import (
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// DatabaseURL returns DATABASE_URL for a value of VCAP_SERVICES: the first credential named uri that is a PostgreSQL or
// MySQL URL, or else "". As in Cloud Foundry, the scheme is rewritten to suit Rails.
func DatabaseURL(vcapServices string) string {
	var all map[string][]struct{ Credentials map[string]any }
	if json.Unmarshal([]byte(vcapServices), &all) != nil {
		return ""
	}

	schemes := map[string]string{"postgres": "postgres", "postgresql": "postgres", "mysql": "mysql2", "mysql2": "mysql2"}
	for _, label := range slices.Sorted(maps.Keys(all)) {
		for _, service := range all[label] {
			uri, _ := service.Credentials["uri"].(string)
			if u, err := url.Parse(uri); err == nil && schemes[u.Scheme] != "" && !strings.ContainsRune(uri, 0) {
				return schemes[u.Scheme] + uri[len(u.Scheme):]
			}
		}
	}
	return ""
}
