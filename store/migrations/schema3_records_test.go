package migrations

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/keyfile"
)

// recordRows are rows as text. In what a test wants, an empty text stands for a deleted row.
type recordRows map[string]string

// annsID is what 0.4.0 derives for the user ann of recordsData, and replaces ANN in the rows of a test.
const annsID = "b4cd31a46cdc47b8c7922774209657a5"

// recordsData returns a store with rows, and with three users: ann and the admin root have no IDs, and bob came later.
func recordsData(t *testing.T, rows recordRows) *Data {
	key, err := keyfile.Generate()
	if err != nil {
		t.Fatal(err)
	}

	d := &Data{SecretsKey: key, Now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)}
	d.Rows = map[string][]byte{
		"cluster/id": []byte("c1"),
		"users/ann":  []byte(`{"name":"ann","role":"editor","projects":["shop"],"created_at":"2026-02-01T00:00:00.5Z"}`),
		"users/root": []byte(`{"name":"root","role":"admin","created_at":"2026-02-01T00:00:00.5Z"}`),
		"users/bob":  []byte(`{"id":"b","name":"bob","role":"editor","projects":["bank"],"created_at":"2026-03-01T00:00:00Z"}`),
	}
	for name, row := range rows {
		d.Rows[name] = []byte(row)
	}
	return d
}

func expectRecords(t *testing.T, d *Data, want recordRows) {
	t.Helper()
	for name, row := range want {
		row = strings.NewReplacer("ANN", annsID, "ROOT", d.Get("users", "root").Text("id")).Replace(row)
		var found, wanted any
		_ = json.Unmarshal(d.Rows[name], &found)
		if err := json.Unmarshal([]byte(row), &wanted); err != nil && row != "" {
			t.Fatalf("%s: %v", row, err)
		}
		if !reflect.DeepEqual(found, wanted) {
			t.Errorf("%s is\n%s, want\n%s", name, d.Rows[name], row)
		}
	}
}

// A recordsCase has the rows that a release has stored, and those that must differ afterwards.
type recordsCase struct{ stored, changed recordRows }

// runRecordsCases also checks that a second conversion changes nothing, which shows that today's shapes are left alone.
func runRecordsCases(t *testing.T, cases map[string]recordsCase) {
	for name, tt := range cases {
		t.Run(name, func(t *testing.T) {
			d := recordsData(t, tt.stored)
			want := maps.Clone(tt.stored)
			maps.Copy(want, tt.changed)

			convertRecords(d)
			expectRecords(t, d, want)
			for name := range d.Rows {
				if _, isWanted := want[name]; !isWanted && !strings.HasPrefix(name, "users/") && name != "cluster/id" {
					t.Errorf("%s was added", name)
				}
			}

			once := maps.Clone(d.Rows)
			convertRecords(d)
			if _, hadMarker := tt.stored["records/upgrade/quotas"]; !hadMarker && !maps.EqualFunc(once, d.Rows, bytes.Equal) {
				t.Errorf("a second conversion has changed %s to %s", once, d.Rows)
			}
		})
	}
}

// oneRow is the case of a single row.
func oneRow(name, stored, want string) recordsCase {
	return recordsCase{recordRows{name: stored}, recordRows{name: want}}
}

func TestRecordsGetTheIDsOfTheirOwners(t *testing.T) {
	key := func(user, at, id string) recordsCase {
		line := `"ssh-ed25519 AAAA laptop ` + user + " " + at
		return oneRow("ssh-keys/"+user+"/laptop", line+`"`, line+" "+id+`"`)
	}
	const follow = `"tags":"1.*","by":"ann","since":"2026-02-02T00:00:00Z"`
	const owned = follow + `,"owner":{"id":"ANN","name":"ann"}`

	runRecordsCases(t, map[string]recordsCase{
		"a key of the user's first second": key("ann", "2026-02-01T00:00:00Z", "ANN"),
		"a key that is older than she is":  key("ann", "2026-01-31T23:59:59Z", "removed"),
		"a key of bob's namesake":          key("bob", "2026-04-01T00:00:00Z", "removed"),
		"a key of a user who has left":     key("eve", "2026-04-01T00:00:00Z", "removed"),
		"a key of the admin token":         key("admin", "2026-01-01T00:00:00Z", "admin"),
		"an editor's receiver":             oneRow("alert-receiver/r", `{"user":"ann"}`, `{"user":"ann","owner":{"id":"ANN","name":"ann"}}`),
		"an admin's receiver":              {stored: recordRows{"alert-receiver/r": `{"name":"r"}`}},
		"a repository":                     oneRow("repositories/shop", `{"user":"ann"}`, `{"user":"ann","user_id":"ANN"}`),
		"an orphaned repository":           oneRow("repositories/shop", `{"user":"ann","orphaned":true}`, `{"user":"ann","user_id":"removed"}`),
		"a deploy":                         oneRow("deploys/d", `{"user":"ann"}`, `{"user":"ann","user_id":"ANN"}`),
		"an admin's build":                 oneRow("project-image-tags/t", `{"by":"root"}`, `{"by":"root","user_id":"ROOT"}`),
		"a former admin's build":           {stored: recordRows{"project-image-tags/t": `{"by":"ann"}`}},
		"the build of an admin's commit":   {stored: recordRows{"project-image-tags/t": `{"by":"root","restricted":true}`}},
		"a moved variable": oneRow("variables/shop", `{"values":{"A":{"user":"eve","repository":"u"}}}`,
			`{"values":{"A":{"user":"eve","user_id":"removed","repository":"u"}}}`),
		"a project's updates": oneRow("projects/shop", `{"follow":{`+follow+`}}`, `{"follow":{`+owned+`}}`),
		"an app's inherited updates": oneRow("apps/web", `{"following":{"inherited":{`+follow+`}}}`,
			`{"following":{"inherited":{`+owned+`}}}`),
		"the updates in a release": oneRow("release/d/apps", `[{"follow":{`+follow+`}}]`, `[{"follow":{`+owned+`}}]`),
		"a variable called follow": {stored: recordRows{"apps/web": `{"env":{"follow":"x","by":"ann","tags":"1"}}`}},
	})
}

func TestLoginsOfEarlierReleases(t *testing.T) {
	runRecordsCases(t, map[string]recordsCase{
		"only undated logins count from now": oneRow("users/cy",
			`{"id":"c","logins":["AQ==","Ag=="],"logins_used":{"01":"2026-01-01T00:00:00Z"}}`,
			`{"id":"c","logins":["AQ==","Ag=="],"logins_used":{"01":"2026-01-01T00:00:00Z","02":"2027-01-01T00:00:00Z"}}`),
		"a cookie's session": oneRow("logins/h", `{"caller":{"Name":"admin","Role":"user"}}`, ""),
		"a later session":    {stored: recordRows{"logins/h": `{"caller":{"ID":"b","Name":"bob","Role":"editor"}}`}},
	})
}

func TestWhoMayKnowTheOldPasswordOfAFork(t *testing.T) {
	const editors = `{"id":"admin","name":"admin"},{"id":"ANN","name":"ann"},{"id":"ROOT","name":"root"}`
	cases := map[string]recordsCase{
		"a record that says so": {stored: recordRows{"projects/pr": `{"fork":{"parent":"shop"}}`, "forks/pr": `{"known_to":[]}`}},
	}

	for settings, knows := range map[string]bool{
		`"user":"ann","user_id":"` + annsID + `"`:                                 true,
		`"user":"ann","user_id":"` + annsID + `","projects":["previews of shop"]`: true,
		`"user":"ann","user_id":"a namesake"`:                                     false,
		`"user":"bob","user_id":"b","projects":["shop"]`:                          false,
		`"user":"admin","user_id":"admin","projects":["pr"]`:                      true,
		`"user":"admin","user_id":"admin","projects":["shop"]`:                    true,
		`"user":"admin","user_id":"admin","projects":["bank"]`:                    false,
		`"user":"admin","user_id":"admin","role":"viewer"`:                        false,
		`"user":"admin","user_id":"admin","expires_at":"2026-12-31T00:00:00Z"`:    false,
	} {
		token := `{"id":"t","name":"ci",` + settings + `}`
		known := editors
		if knows {
			known += `,{"id":"t","name":"` + parse([]byte(token)).Text("user") + `/ci"}`
		}
		stored := recordRows{"projects/pr": `{"fork":{"parent":"shop","purpose":"preview"}}`, "forks/pr": `{}`, "named-tokens/t": token}
		cases[settings] = recordsCase{stored, recordRows{"forks/pr": `{"known_to":[` + known + `]}`}}
	}
	runRecordsCases(t, cases)
}

func TestRecordsOfEarlierDeploys(t *testing.T) {
	runRecordsCases(t, map[string]recordsCase{
		"an unfinished deploy gets a journal": {
			recordRows{"deploys/d": `{"state":"queued","before":[{"name":"web","app":{"image":"old"},"running":true},{"name":"new"}]}`},
			recordRows{
				"deploys/d":         `{"state":"queued"}`,
				"release/d/entry-0": `{"type":"app","name":"web","position":0,"before":{"app":{"image":"old"},"running":true}}`,
				"release/d/entry-1": `{"type":"app","name":"new","position":1,"before":{}}`,
			},
		},
		"all apps may have changed the data": oneRow("deploys/d", `{"apps":["web"],"snapshot":{"name":"s"}}`,
			`{"apps":["web"],"snapshot":{"name":"s"},"data_users":["web"]}`),
		"known users of data": {stored: recordRows{"deploys/d": `{"apps":["web","db"],"snapshot":{"name":"s"},"data_users":["db"]}`}},
		"no snapshot":         {stored: recordRows{"deploys/d": `{"apps":["web"]}`}},
		"unchecked pages":     oneRow("deploys/d", `{"has_unchecked_pages":true,"pages":[{"app":"web"}]}`, `{}`),
	})
}

func TestARepositoryKeepsDeployingItsPath(t *testing.T) {
	const selection = `,"selection":{"path":"api"}`
	const stored = `{"user_id":"b","path":"api"}`
	const converted = `{"user_id":"b"` + selection + `}`
	const first = `{"user_id":"b","is_first":true` + selection + `}`
	release := func(number int, trigger, state, more string) string {
		return fmt.Sprintf(`{"id":"%d","number":%[1]d,"project":"shop","name":"shop","trigger":%q,"state":%q%s}`, number, trigger, state, more)
	}

	runRecordsCases(t, map[string]recordsCase{
		"without releases": oneRow("repositories/shop", stored, first),
		"after commits": {
			recordRows{
				"repositories/shop": stored,
				"deploys/1":         release(1, "git", "succeeded", ""),
				"deploys/2":         release(2, "variables", "succeeded", ""),
				"deploys/3":         release(3, "git", "queued", ""),
				"deploys/4":         release(4, "edit", "succeeded", `,"by_hand":true`),
			},
			recordRows{
				"repositories/shop": converted,
				"deploys/2":         release(2, "variables", "succeeded", selection),
				"deploys/3":         release(3, "git", "queued", selection),
			},
		},
		"after a push": {
			recordRows{
				"repositories/shop": stored,
				"deploys/1":         release(1, "git", "succeeded", ""),
				"deploys/2":         release(2, "push", "succeeded", ""),
			},
			recordRows{"repositories/shop": first},
		},
	})
}

func TestVariablesLeaveTheSecretsOfARepository(t *testing.T) {
	const before = `{"values":{"SAME":{"value":"1","user":"bob"},"OTHER":{"value":"1"}},"removed":{"NEW":{}},"release":"d","before":{}}`
	moved := func(name string) string {
		return `{"name":"` + name + `","value":"2","user":"root","user_id":"ROOT","updated_at":"2027-01-01T00:00:00Z","repository":"u"}`
	}

	for wereMoved, want := range map[bool]string{
		true: before,
		false: `{"values":{"SAME":{"value":"1","user":"bob"},"OTHER":` + moved("OTHER") + `,"NEW":` + moved("NEW") +
			`},"removed":{},"had_admin_value":true}`,
	} {
		d := recordsData(t, recordRows{"variables/shop": before})
		sealed := d.SecretsKey.Encrypt([]byte(`{"variables":{"SAME":"1","OTHER":"2","NEW":"2"},"token":"t"}`), "repository shop")
		d.Put("repositories", "shop", Object{"url": "u", "user": "root", "sealed": sealed, "variables_moved": wereMoved})
		d.Put("repositories", "bank", Object{"url": "u", "user": "root", "sealed": sealed})

		convertRecords(d)
		expectRecords(t, d, recordRows{"variables/shop": want, "variables/bank": ""})
		if !bytes.Equal(d.Get("repositories", "bank").Bytes("sealed"), sealed) {
			t.Error("secrets that can't be decrypted were changed")
		}

		sealed = d.Get("repositories", "shop").Bytes("sealed")
		if secrets, err := d.SecretsKey.Decrypt(sealed, "repository shop"); string(secrets) != `{"token":"t"}` {
			t.Errorf("the secrets are %s: %v", secrets, err)
		}
	}
}

func TestComposeServicesGetTags(t *testing.T) {
	service := func(name, image, digest, more string) string {
		return fmt.Sprintf(`{"name":%q,"image":%q,"digest":%q,"applied_from":"host:/shop"%s}`, name, image, digest, more)
	}
	tagged := func(name, repo, digest string) recordRows {
		tag := fmt.Sprintf(`{"project":"shop","name":%q,"repo":%q,"digest":%q}`, name, repo, digest)
		return recordRows{"project-image-tags/shop " + name: tag}
	}
	withImage := func(image string) recordRows { return recordRows{"apps/db.shop": service("db.shop", image, "d", "")} }
	alreadyTagged := withImage("postgres")
	maps.Copy(alreadyTagged, tagged("postgres:latest", "docker.io/library/postgres", "pulled"))

	runRecordsCases(t, map[string]recordsCase{
		"an official image":  {withImage("postgres"), tagged("postgres:latest", "docker.io/library/postgres", "d")},
		"a user's image":     {withImage("docker.io/ann/db:1"), tagged("ann/db:1", "docker.io/ann/db", "d")},
		"another registry":   {withImage("hub.lan:5000/db:1"), tagged("hub.lan:5000/db:1", "hub.lan_5000/db", "d")},
		"a misleading name":  {withImage("docker.io/cluster/db:1"), tagged("docker.io/cluster/db:1", "docker.io/cluster/db", "d")},
		"a built image":      {stored: withImage("cluster/shop-db")},
		"a tag that is kept": {stored: alreadyTagged},
		"an app by hand":     {stored: recordRows{"apps/db.shop": `{"name":"db.shop","image":"postgres","digest":"d"}`}},
		"a one-shot service": {
			recordRows{"tasks/init.shop": `{"spec":` + service("", "ann/db:1", "d", `,"set":"shop"`) + `}`},
			tagged("ann/db:1", "docker.io/ann/db", "d"),
		},
		"the service with data wins": {
			recordRows{
				"apps/cli.shop": service("cli.shop", "ann/db:1", "new", ""),
				"apps/db.shop":  service("db.shop", "ann/db:1", "old", `,"volumes":[{"path":"/data"}]`),
			},
			tagged("ann/db:1", "docker.io/ann/db", "old"),
		},
	})
}

func TestRecordedQuotasAreEnforced(t *testing.T) {
	spaces := recordRows{
		"records/quota/q1": `{"Org":"o","Limits":{"apps.total_memory_in_mb":64,"apps.total_instances":9,"routes.total_routes":5}}`,
		"records/quota/q2": `{"Limits":{"apps.total_instances":3,"apps.total_memory_in_mb":null}}`,
		"records/org/o":    `{"Quota":"q2"}`,
		"records/space/a":  `{"Org":"o","Project":"shop","Quota":"q1"}`,
		"records/space/b":  `{"Org":"other","Project":"bank"}`,
		"records/space/c":  `{"Org":"` + app.DeriveGUID("c1", "org", "") + `","Project":"blog"}`,
		"projects/shop":    `{"name":"shop","quota":{"instances":2}}`,

		"records/quota/" + app.DeriveGUID("c1", "quota"): `{"Limits":{"apps.total_instances":0}}`,
	}
	done := maps.Clone(spaces)
	done["records/upgrade/quotas"] = "true"

	runRecordsCases(t, map[string]recordsCase{
		"for the first time": {spaces, recordRows{
			"projects/shop": `{"name":"shop","quota":{"instances":2,"memory_mb":64},"shared_quota":{"name":"o","instances":3}}`,
			"projects/bank": `{"name":"bank","shared_quota":{"name":"other","instances":0}}`,
		}},
		"not again": {done, recordRows{"records/upgrade/quotas": ""}},
	})
}

func TestOddRecordsAreLeftAlone(t *testing.T) {
	kinds := strings.Fields(`users logins ssh-keys alert-receiver project-image-tags apps tasks deploys repositories variables forks
		projects named-tokens records/space records/org records/quota`)
	for _, row := range []string{``, `null`, `3`, `"by"`, `["by"]`, `{"by":`, `"a b c d e"`} {
		stored := recordRows{}
		for _, kind := range kinds {
			stored[kind+"/x"] = row
		}

		d := recordsData(t, stored)
		convertRecords(d)
		for name := range stored {
			if got, isThere := d.Rows[name]; !isThere || string(got) != row {
				t.Errorf("%s has changed from %s to %s", name, row, got)
			}
		}
	}
}
