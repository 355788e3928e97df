package migrations

import (
	"cmp"
	"strings"
	"time"
)

// convertRecords gives today's shapes to the rows that aren't the scheduler's, and to the owners in all rows.
func convertRecords(d *Data) {
	users := identifyUsers(d)
	dateLogins(d)
	deleteCookieSessions(d)
	identifyKeyOwners(d, users)
	identifyReceiverOwners(d, users)
	identifyFollowOwners(d, users)
	identifyBuilders(d, users)
	tagComposeImages(d)
	convertReleases(d, users)
	convertRepositories(d, users)
	assumeForkPasswordsKnown(d)
	enforceSpaceQuotas(d)
}

// timeIn returns a field that is a time, or the zero time.
func timeIn(o Object, field string) time.Time {
	t, _ := time.Parse(time.RFC3339Nano, o.Text(field))
	return t
}

// textsIn returns the strings in a field that is a list.
func textsIn(o Object, field string) []string {
	list, _ := o[field].([]any)
	var texts []string
	for _, item := range list {
		if text, isText := item.(string); isText {
			texts = append(texts, text)
		}
	}
	return texts
}

// ensureObject returns a field that is an object, which it adds if necessary.
func ensureObject(o Object, field string) Object {
	if o.Object(field) == nil {
		o[field] = map[string]any{}
	}
	return o.Object(field)
}

// projectOfName returns the project in the unique name of an app or a task.
func projectOfName(name string) string {
	_, project, _ := strings.Cut(name, ".")
	return cmp.Or(project, "default")
}
