package migrations

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
)

// storedApp returns the JSON of an app with the fields that every release has stored, and more.
func storedApp(revision int, fields string) string {
	const always = `"name":"db.shop","image":"box","instances":1,"disk_mb":0,"cpu_weight":100,"check":{"type":"none","timeout":"1s"},` +
		`"start_timeout":"1m0s","stop_grace":"10s","created_at":"2026-01-01T00:00:00Z"`
	return strings.ReplaceAll(fmt.Sprintf(`{%s,"revision":%d,%s}`, always, revision, fields), ",}", "}")
}

// afterConvertCompose converts rows, and checks that a second conversion changes nothing.
func afterConvertCompose(t *testing.T, rows map[string]string) *Data {
	t.Helper()
	d := &Data{Rows: map[string][]byte{}}
	for key, row := range rows {
		d.Rows[key] = []byte(row)
	}

	convertCompose(d)
	once := maps.Clone(d.Rows)
	convertCompose(d)
	if !reflect.DeepEqual(d.Rows, once) {
		t.Errorf("a second conversion has changed\n%s\nto\n%s", once, d.Rows)
	}
	return d
}

// readToday decodes JSON as one of today's types, which must know all its fields.
func readToday[T any](t *testing.T, text string) (value T) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&value); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return value
}

func TestFirstDeployAfterTheMigration(t *testing.T) {
	const (
		both     = `"memory_mb":200,"env":{"A":"a"}`
		password = `"routes":[{"host":"a.org","options":{"basic_auth":["ann:hash"]}}],"access":{"basic_auth":["bob:hash"]}`
		sleep    = `"sleep_after":"1h0m0s"`
		port     = `"compose":true,"ports":[80],`
		public   = port + `"tcp_routes":[{"external":8000,"port":80}]`
		local    = port + `"tcp_routes":[{"external":8000,"port":80,"address":"127.0.0.1"}],`
		allow    = `"options":{"allow":["127.0.0.0/8","::1"]}`
		guessed  = `"declared":{"image":"box","instances":1,"estimated":true,` + both + `}`
	)
	for name, tt := range map[string]struct{ cause, commit, earlier, have, file, want string }{
		"added later":          {cause: "create", have: both, want: both},
		"from the start":       {cause: "create", earlier: both, have: both},
		"from a commit":        {cause: "update", commit: "c", earlier: both, have: both},
		"no known source":      {cause: "update", earlier: both, have: both, want: both},
		"an estimated record":  {cause: "create", have: both + "," + guessed, want: both},
		"the file differs":     {cause: "create", have: both, file: `"memory_mb":64,"env":{"A":"b"}`, want: `"memory_mb":64,"env":{"A":"b"}`},
		"privileges":           {cause: "create", have: `"privileged":true`},
		"passwords":            {cause: "create", earlier: password, have: password, want: password},
		"sleep by hand":        {have: sleep, want: sleep},
		"sleep from the file":  {have: sleep + `,"sleep_in_file":true`},
		"follow by hand":       {have: `"follow":{"tags":"1.x"}`, want: `"follow":{"tags":"1.x"}`},
		"follow from the file": {have: `"follow":{"tags":"1.x","in_file":true,"by":"ann"}`},
		"a port at loopback": {
			have: local + `"routes":[{"host":"db-shop",` + allow + `},{"host":"db-shop-80","port":80,` + allow + `}]`,
			file: public,
			want: public,
		},
	} {
		d := afterConvertCompose(t, map[string]string{
			"apps/db.shop":        storedApp(2, `"set":"shop",`+tt.have),
			"revisions/db.shop/1": fmt.Sprintf(`{"app":%s,"cause":%q,"commit":%q}`, storedApp(1, tt.earlier), tt.cause, tt.commit),
			"revisions/db.shop/3": `{"cause":"update","commit":"later","app":` + storedApp(3, both) + `}`,
		})
		parse := func(fields string) app.App {
			return readToday[app.App](t, storedApp(2, `"set":"shop",`+fields)).WithDefaults()
		}

		have := readToday[app.App](t, string(d.Rows["apps/db.shop"]))
		got, _ := merge.Deploy(merge.Source{App: parse(tt.file)}, have).KeepProtections(have)
		if missing := appdiff.Diff(got, parse(tt.want)); len(missing) > 0 {
			t.Errorf("%s: these changes are missing: %v", name, missing)
		}
	}
}

func TestAllCopiesOfAnAppGetTheSameRecord(t *testing.T) {
	const status = `"digest":"sha256:1","image_volumes":["/v"],"address":"10.192.0.9","stopped":true,"rollout":{"to":2},"host_label":"db"`
	a := storedApp(2, `"applied_from":"laptop:/shop","env":{"A":"a"},"origin":{"service":"db"},"orders":{"last":1},`+status)
	d := afterConvertCompose(t, map[string]string{
		"apps/db.shop":      a,
		"release/1/apps":    `[` + a + `]`,
		"release/1/entry-0": `{"before":{"app":` + a + `}}`,
		"kept-forks/try":    `{"apps":[` + a + `]}`,
	})

	converted := string(d.Rows["apps/db.shop"])
	for key, row := range d.Rows {
		if !strings.Contains(string(row), converted) {
			t.Errorf("%s is %s, want it to have %s", key, row, converted)
		}
	}

	got := readToday[app.App](t, converted)
	if got.Declared == nil || !got.Spec.Equal(readToday[app.App](t, a).Spec) {
		t.Errorf("got %s, want a record and the same containers", converted)
	}
}

func TestConvertComposeLeavesOtherRowsAlone(t *testing.T) {
	rows := map[string]string{
		"apps/by-hand":      storedApp(1, `"env":{"A":"a"}`),
		"apps/recorded":     storedApp(1, `"set":"shop","declared":{"image":"box","env":{"A":"a"}}`),
		"apps/one-off":      storedApp(1, `"compose":true,"origin":{"one_off":true}`),
		"apps/damaged":      `{"cpu_weight":`,
		"apps/odd":          storedApp(1, `"volumes":[1,null],"follow":[],"declared":7`),
		"revisions/odd/1":   `{"cause":"create","app":[]}`,
		"tasks/job":         `{"state":"COMPLETED","ttl":"87600h0m0s","spec":` + storedApp(1, "") + `}`,
		"volumes/filling":   `{"project":"shop","name":"data","converting":{"path":"/shop/data","to_volume":true}}`,
		"volumes/named":     `{"project":"shop","name":"db","compose_name":"shop_db"}`,
		"projects/shop":     `{"directories":[{"name":"./data","volume":"data","conversion":"directory ./data"},3]}`,
		"variables/numbers": `{"cpu_weight":"1","revision":"1","set":"a"}`,
	}
	d := afterConvertCompose(t, rows)
	for key, want := range rows {
		if got := string(d.Rows[key]); got != want {
			t.Errorf("%s: got %s, want %s", key, got, want)
		}
	}
}

func TestOneShotTasksFreeTheirNames(t *testing.T) {
	const task = `{"ttl":"87600h0m0s","spec":{"set":"shop"},"state":%q}`
	d := afterConvertCompose(t, map[string]string{
		"tasks/done.shop":    fmt.Sprintf(task, "COMPLETED"),
		"tasks/running.shop": fmt.Sprintf(task, "RUNNING"),
	})
	if len(d.Rows) != 1 || d.Get("tasks", "running.shop").Text("ttl") != "1s" {
		t.Errorf("got %s, want only the running task, to be deleted when it ends", d.Rows)
	}
}

func TestCopiesAndMovesOfDirectories(t *testing.T) {
	const (
		converted = "directory ./data"
		move      = `"converting":{"path":"/shop/data","name":"./data","project_directory":"/shop"`
		records   = `{"volume":"data","name":"./data"},{"name":"./data","cell":"a","project_directory":"/shop","former_volume":"data"}`
	)
	for name, tt := range map[string]struct{ volume, records, wantVolume, wantMount string }{
		"an unmarked copy":       {volume: `"made":true`},
		"an interrupted move":    {volume: move + `}`, wantVolume: converted, wantMount: converted},
		"replaced during a move": {volume: move + `},"replaced":{}`},
		"moved":                  {volume: move + `,"moved":true},"removing":true`, records: records, wantMount: converted},
		"restored after a move":  {volume: `"made":true`, records: records},
	} {
		mounts := `"volumes":[{"source":"data","path":"/data","shared":true,"files":"sha256:1"},{"source":"data","path":"/own"}]`
		d := afterConvertCompose(t, map[string]string{
			"apps/db.shop":  storedApp(1, `"applied_from":"a:/shop",`+mounts),
			"volumes/1":     `{"project":"shop","name":"data","directory":` + fmt.Sprint(strings.Contains(tt.volume, move)) + "," + tt.volume + `}`,
			"volumes/2":     `{"project":"blog","name":"data"}`,
			"projects/shop": `{"directories":[` + tt.records + `]}`,
		})
		readToday[app.Project](t, string(d.Rows["projects/shop"]))

		v := readToday[app.StoredVolume](t, string(d.Rows["volumes/1"]))
		if !v.Directory || v.ComposeName != tt.wantVolume || v.Converting != (app.Converting{}) || d.Get("volumes", "2").Bool("directory") {
			t.Errorf("%s: got the volumes %s and %s", name, d.Rows["volumes/1"], d.Rows["volumes/2"])
		}

		a := readToday[app.App](t, string(d.Rows["apps/db.shop"]))
		if a.Volumes[0].ComposeName != tt.wantMount || a.Volumes[1].ComposeName != "" || len(appdiff.ByHand(a)) > 0 {
			t.Errorf("%s: got the mounts %+v, and the changes by hand %v", name, a.Volumes, appdiff.ByHand(a))
		}
	}
}
