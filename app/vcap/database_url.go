package vcap

import (
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// DatabaseVariable is the variable in which most frameworks look for their SQL database.
const DatabaseVariable = "DATABASE_URL"

// An entry is a service in VCAP_SERVICES.
type entry struct {
	Credentials map[string]any
	URLVariable string `json:"url_variable"` // only managed databases have it
	URLAlias    string `json:"url_alias"`    // a second variable, if any
}

func (e entry) uri() string {
	uri, _ := e.Credentials["uri"].(string)
	if strings.ContainsRune(uri, 0) {
		return ""
	}
	return uri
}

func entries(vcapServices string) (all []entry) {
	var byLabel map[string][]entry
	if json.Unmarshal([]byte(vcapServices), &byLabel) != nil {
		return nil
	}
	for _, label := range slices.Sorted(maps.Keys(byLabel)) {
		all = append(all, byLabel[label]...)
	}
	return all
}

// DatabaseURL returns Cloud Foundry's DATABASE_URL for a value of VCAP_SERVICES: the first credential named uri that is a
// PostgreSQL or MySQL URL, or else "". Services that have another variable don't count.
func DatabaseURL(vcapServices string) string {
	for _, e := range entries(vcapServices) {
		if url := RailsURL(e.uri()); url != "" && (e.URLVariable == "" || e.URLVariable == DatabaseVariable || e.URLAlias == DatabaseVariable) {
			return url
		}
	}
	return ""
}

// RailsURL returns a PostgreSQL or MySQL URL with the scheme that Rails expects, and "" for anything else.
func RailsURL(uri string) string {
	schemes := map[string]string{"postgres": "postgres", "postgresql": "postgres", "mysql": "mysql2", "mysql2": "mysql2"}
	u, err := url.Parse(uri)
	if err != nil || schemes[u.Scheme] == "" {
		return ""
	}
	return schemes[u.Scheme] + uri[len(u.Scheme):]
}

// URLVariables returns the URLs of the managed databases in a value of VCAP_SERVICES, as NAME=value.
func URLVariables(vcapServices string) (env []string) {
	for _, e := range entries(vcapServices) {
		for _, name := range []string{e.URLVariable, e.URLAlias} {
			if name != "" && e.uri() != "" {
				env = append(env, name+"="+e.uri())
			}
		}
	}
	return env
}
