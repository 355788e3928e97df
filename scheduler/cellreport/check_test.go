package cellreport

import (
	"encoding/json"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

const validKey = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="

func givenToB() Given {
	placed := map[string]Instance{"on-a": {Cell: "a", App: "db"}, "on-b": {Cell: "b", App: "web", Index: 1, Revision: 2, HasPortRoutes: true}}
	return Given{
		Address: "192.0.2.2", Subnet: netip.MustParsePrefix("10.194.4.0/22"),
		Instance: func(id, _ string) (Instance, bool) {
			in, ok := placed[id]
			return in, ok
		},
	}
}

func TestInstances(t *testing.T) {
	const honest = `{"id":"on-b","app":"web","index":1,"revision":2,"cell":"b","state":"RUNNING",
		"ip":"10.194.4.2","host":"192.0.2.2","ports":[{"container":80}]}`
	const accepted, leftOut = `{}`, ""
	for _, tt := range []struct{ name, claim, correction string }{
		{"honest", `{}`, accepted},
		{"host network", `{"ip":"192.0.2.2"}`, accepted},
		{"earlier subnet", `{"ip":"10.1.0.2","ports":[{"container":80,"host":61000}]}`, accepted},
		{"stray", `{"id":"old","stray":true,"ip":"10.1.0.2"}`, accepted},
		{"another cell's", `{"id":"on-a","app":"db","index":0}`, leftOut},
		{"another cell's name", `{"cell":"a"}`, leftOut},
		{"another app", `{"app":"db"}`, leftOut},
		{"another index", `{"index":0}`, leftOut},
		{"negative index", `{"id":"old","stray":true,"index":-1}`, leftOut},
		{"newer revision", `{"revision":3}`, leftOut},
		{"as a task", `{"task":{}}`, leftOut},
		{"unknown state", `{"state":"UNCLAIMED"}`, leftOut},
		{"invented", `{"id":"new","app":"db"}`, `{"stray":true}`},
		{"the router's loopback", `{"host":"127.0.0.1","ip":"127.0.0.1"}`, `{"host":"","ip":""}`},
		{"another cell's subnet", `{"ip":"10.194.0.2"}`, `{"ip":""}`},
		{"another cell's subnet for UDP", `{"ip":"10.194.0.2","ports":[]}`, `{"ip":""}`},
		{"port", `{"ports":[{"container":65536}]}`, `{"ports":[]}`},
		{"negative memory", `{"memory_mb":-1}`, `{"memory_mb":0}`},
		{"year 10000 in UTC", `{"since":"9999-12-31T23:00:00-05:00"}`, `{"since":"0001-01-01T00:00:00Z"}`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			merged := func(texts ...string) []app.Instance {
				var in app.Instance
				for _, text := range texts {
					if err := json.Unmarshal([]byte(text), &in); err != nil {
						t.Fatal(err)
					}
				}
				return []app.Instance{in}
			}
			want := []app.Instance{}
			if tt.correction != leftOut {
				want = merged(honest, tt.claim, tt.correction)
			}

			claimed := merged(honest, tt.claim)
			got, objections := Check(wire.CellReport{Cell: "b", Instances: claimed}, givenToB())
			if !reflect.DeepEqual(got.Instances, want) || (objections == nil) != (tt.correction == accepted) {
				t.Errorf("got %+v and %q, want %+v", got.Instances, objections, want)
			}
			if !reflect.DeepEqual(claimed, merged(honest, tt.claim)) {
				t.Error("the report was modified")
			}
		})
	}
}

func TestVolumes(t *testing.T) {
	stored := app.StoredVolume{ID: "0123456789", VolumeKey: app.VolumeKey{App: "db", Name: "data"}, Cell: "primary"}
	stored.VolumeAssignment = app.VolumeAssignment{Epoch: 2, Copies: []string{"copy"}}
	stored.Handover.FormerCopies = []string{"former"}

	for _, tt := range []struct {
		name, cell        string
		image             *app.VolumeImage
		inDoubt, disputed bool
	}{
		{"back after a failover", "former", &app.VolumeImage{Epoch: 1, Live: true}, false, false},
		{"leftover copy", "former", &app.VolumeImage{Epoch: 2}, false, false},
		{"same epoch", "former", &app.VolumeImage{Epoch: 2, Live: true}, false, true},
		{"newer epoch", "former", &app.VolumeImage{Epoch: 3, Live: true}, false, true},
		{"newer copy", "former", &app.VolumeImage{Epoch: 3}, false, true},
		{"plain directory", "former", nil, false, true},
		{"restored store", "other", &app.VolumeImage{Epoch: 3, Live: true}, true, false},
		{"forgotten failover", "copy", &app.VolumeImage{Epoch: 3, Live: true}, false, false},
		{"overflow", "copy", &app.VolumeImage{Epoch: math.MaxUint64}, true, true},
	} {
		given := Given{Volume: func(string) (Volume, bool) { return Volume{stored, true, tt.inDoubt}, true }}
		claimed := []app.ReportedVolume{{ID: stored.ID, VolumeKey: stored.VolumeKey, Image: tt.image}}
		got, objections := Check(wire.CellReport{Cell: tt.cell, Volumes: claimed}, given)
		if got.Volumes[0].Disputed != tt.disputed || (objections != nil) != tt.disputed {
			t.Errorf("%s: got %+v and %q", tt.name, got.Volumes, objections)
		}
	}
}

func TestOtherParts(t *testing.T) {
	status := &app.HostStatus{InodesFree: -1, Warnings: []string{strings.Repeat("ä", maxTextBytes)}}
	got, objections := Check(wire.CellReport{
		HostStatus: status,
		Usage:      wire.UsageList{{MemoryBytes: math.MaxInt64, CPUPercent: 2}},
		Tunnel:     app.Tunnel{PublicKey: validKey + "\n"},
		Problems:   []app.Problem{{Command: "debug-logs"}, {Command: "remove db --volumes"}},
		Strays:     []wire.Assignment{{App: app.App{Name: "../x"}}},
	}, givenToB())
	if len(objections) != 4 || got.Usage[0] != (app.InstanceUsage{CPUPercent: 2}) || got.Tunnel.PublicKey != "" ||
		len(got.Problems) != 1 || len(got.Strays) != 0 || got.Volumes != nil {
		t.Errorf("got %+v and %q", got, objections)
	}
	if len(got.HostStatus.Warnings[0]) > maxTextBytes || len(status.Warnings[0]) <= maxTextBytes {
		t.Error("a long text must be cut in the result, and only there")
	}
}

func TestRouterCantCancelTheRequestsOfOthers(t *testing.T) {
	got, objections := CheckRouter(wire.RouterReport{Draining: map[string]app.OpenRequests{"x": {Requests: -1, Uploads: 1}}})
	if got.Draining["x"] != (app.OpenRequests{Uploads: 1}) || len(objections) != 1 {
		t.Errorf("got %+v and %q", got, objections)
	}
}

// decided lists the fields of all that cells report. Check compares those in checked with what the cell was given. Bounds are
// enough for those in own, which only describe the cell or its own work, and for the structs in them.
var decided = map[reflect.Type]struct{ checked, own string }{
	reflect.TypeFor[wire.CellReport](): {
		checked: "Cell Instances Strays Volumes Problems Tunnel",
		own: "Images HostStatus Snapshots NoSnapshots HostResources Node Checksum Usage DiskFault " +
			"Fences Leases Lapses", // only read from the cells that a volume's record names
	},
	reflect.TypeFor[app.Instance](): {
		checked: "ID App Index Revision Cell State Stray IP Host Ports Task Obstacle Irreplaceable",
		own: "GUID Since Unready Draining Stopping NotListening Health PausedFor Sleep HookFailure OpenRequests DrainUntil Crashes Reason " +
			"Cause RetryAt Pull MemoryMB DiskMB Listeners ClosedPorts MemoryBytes CPUPercent DiskBytes ContainerStatus Settling Survey " +
			"CrashingSince RecentFailures MemoryGrowth NoClients SnapshotHookFailed",
	},
	reflect.TypeFor[app.ReportedVolume](): {
		checked: "ID VolumeKey Image", own: "Bytes SharedImage Problem CopyProblems Conflicts Unwritable WritesEndedAt",
	},
	reflect.TypeFor[app.VolumeImage]():   {checked: "Epoch Live", own: "Snapshots CurrentAt ImageBytes"},
	reflect.TypeFor[app.Problem]():       {checked: "Project Rule Command", own: "What Error Since Cell Apps Advice"},
	reflect.TypeFor[app.Tunnel]():        {checked: "PublicKey", own: "Endpoint Blocked"},
	reflect.TypeFor[wire.RouterReport](): {own: "Cell Version Draining Stats Tunnels Brain"}, // Brain is only read from brains
}

func TestEveryReportedFieldIsDecided(t *testing.T) {
	for typ, lists := range decided {
		names := strings.Fields(lists.checked + " " + lists.own)
		for f := range typ.Fields() {
			if f.Tag.Get("json") != "-" && !slices.Contains(names, f.Name) {
				t.Errorf("a cell can lie about %v.%s: validate it in Check if that could affect others, and add it to decided", typ, f.Name)
			}
		}
	}
}

func BenchmarkBounds(b *testing.B) {
	r := wire.CellReport{Instances: slices.Repeat([]app.Instance{{Since: time.Now(), Ports: []app.PortMapping{{Container: 80}}}}, 100)}
	for b.Loop() {
		applyBounds(&r, nil)
	}
}
