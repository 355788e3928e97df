package appdiff

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/redact"
)

// settingFields returns the fields of App that aren't part of AppStatus.
func settingFields() []reflect.StructField {
	return slices.DeleteFunc(reflect.VisibleFields(reflect.TypeFor[app.App]()), func(f reflect.StructField) bool {
		_, status := reflect.TypeFor[app.AppStatus]().FieldByName(f.Name)
		return f.Anonymous || status || f.Name == "Declared"
	})
}

// A filler sets values at random. They come from small sets and look alike, so that many are equal or only print so.
type filler struct {
	*rand.Rand
	full bool // no value is zero
}

func (f filler) fill(v reflect.Value) {
	v.SetZero()
	if !f.full && f.IntN(3) == 0 {
		return
	}

	switch v.Kind() {
	case reflect.String:
		v.SetString([]string{"a", "b", "a, b", "none", "sha256:0123456789abc", "sha256:0123456789abd"}[f.IntN(6)])
	case reflect.Int, reflect.Int64:
		v.SetInt([]int64{1, app.MaxPIDs, 2000, 2048, 2049}[f.IntN(5)])
	case reflect.Uint32:
		v.SetUint(uint64(1 + f.IntN(2)))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1+f.IntN(2), 2))
		for i := range v.Len() {
			f.fill(v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range 1 + f.IntN(2) {
			key := reflect.New(v.Type().Key()).Elem()
			value := reflect.New(v.Type().Elem()).Elem()
			f.fill(key)
			f.fill(value)
			v.SetMapIndex(key, value)
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[netip.Addr]() {
			v.Set(reflect.ValueOf(netip.AddrFrom4([4]byte{10, 0, 0, byte(f.IntN(2))})))
			return
		}
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Unix(f.Int64N(2), 0).UTC()))
			return
		}
		for _, field := range v.Fields() {
			f.fill(field)
		}
	default:
		panic("teach the test to fill a " + v.Type().String())
	}
}

// change refills v, or one value at any depth inside of it, or reverses a list.
func (f filler) change(v reflect.Value) {
	switch deeper := f.IntN(5) > 0; {
	case deeper && v.Kind() == reflect.Pointer && !v.IsNil():
		f.change(v.Elem())
	case deeper && v.Kind() == reflect.Slice && v.Len() > 0:
		f.change(v.Index(f.IntN(v.Len())))
	case deeper && v.Kind() == reflect.Struct && v.Type().Field(0).IsExported():
		f.change(v.Field(f.IntN(v.NumField())))
	case v.Kind() == reflect.Slice && v.Len() == 2:
		reflect.Swapper(v.Interface())(0, 1)
	default:
		f.fill(v)
	}
}

func randomApp(seed uint64, full bool) (a app.App) {
	r := filler{rand.New(rand.NewPCG(seed, 0)), full}
	for _, f := range settingFields() {
		r.fill(reflect.ValueOf(&a).Elem().FieldByIndex(f.Index))
	}
	return a
}

func TestDiffIsEmptyExactlyIfAppsAreEqual(t *testing.T) {
	r := filler{Rand: rand.New(rand.NewPCG(1, 2))}
	for _, f := range settingFields() {
		_, inSpec := reflect.TypeFor[app.Spec]().FieldByName(f.Name)
		rounds := 10
		differed := false
		if k := f.Type.Kind(); k == reflect.Struct || k == reflect.Pointer || (k == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct) {
			rounds = 150
		}

		for range rounds {
			seed := r.Uint64()
			a, b := randomApp(seed, false), randomApp(seed, false)
			r.change(reflect.ValueOf(&b).Elem().FieldByIndex(f.Index))
			a.Volumes, b.Volumes = app.WithoutCopyOf(a.Volumes), app.WithoutCopyOf(b.Volumes) // see TestCopyOfIsNoChange
			equal := reflect.DeepEqual(a, b)
			changes := Diff(a, b)
			differed = differed || !equal
			if equal != (len(changes) == 0) {
				t.Fatalf("%s, seed %d: equal is %v, but the diff is %v", f.Name, seed, equal, changes)
			}

			for _, c := range changes {
				if c.From == c.To || (c.Effect == NewContainers) != inSpec {
					t.Fatalf("%s, seed %d: got %+v, want texts that differ, and new containers exactly for a field of Spec", f.Name, seed, c)
				}
			}
		}
		if !differed {
			t.Errorf("%s never differed", f.Name)
		}
	}
}

func TestDiff(t *testing.T) {
	secrets := app.App{Spec: app.Spec{Secrets: []app.SecretFile{{Secret: "k"}}}}.WithDefaults().Secrets
	page := func(text string) app.Routing {
		return app.Routing{Routes: []app.Route{{Host: "a", Options: &app.RouteOptions{ErrorPages: map[string]string{"404": text}}}}}
	}
	for _, tt := range []struct {
		from, to app.App
		want     string
	}{
		{app.App{Spec: app.Spec{MemoryMB: 2000}}, app.App{Spec: app.Spec{MemoryMB: 2048}}, "[{Memory 2000M 2G new containers}]"},
		{app.App{Spec: app.Spec{Env: map[string]string{}, Ports: []int{}}}, app.App{AppStatus: app.AppStatus{Revision: 2}}, "[]"},
		{app.App{Spec: app.Spec{Image: "a", Digest: "1"}}, app.App{Spec: app.Spec{Image: "a", Digest: "2"}},
			"[{Image a a (content changed) new containers}]"},
		{app.App{Spec: app.Spec{Env: map[string]string{"A": ""}}}, app.App{}, "[{Env A (hidden) none new containers}]"},
		{app.App{Routing: page("x")}, app.App{Routing: page("y")},
			"[{Routes a (error-page=404:(1 bytes)) a (error-page=404:(1 bytes)) (secrets changed) in place}]"},
		{app.App{}, app.App{Spec: app.Spec{Secrets: secrets, SecretVersions: map[string]string{"k": "1"}}},
			"[{Secrets none k new containers}]"},
	} {
		if got := fmt.Sprint(Diff(tt.from, tt.to)); got != tt.want {
			t.Errorf("got %s, want %s", got, tt.want)
		}
	}
}

func TestDiffAndSettingsShowNoSecrets(t *testing.T) {
	const marker = "s3cret"
	for seed := range uint64(50) {
		var a app.App
		hidden, err := json.Marshal(redact.HideSecrets(randomApp(seed, true)))
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(bytes.ReplaceAll(hidden, []byte(app.HiddenValue), []byte("ann:"+marker)), &a); err != nil {
			t.Fatal(err)
		}

		other := randomApp(seed+1, false)
		if text := fmt.Sprint(Diff(a, other), Diff(other, a), Settings(app.Status{App: a})); strings.Contains(text, marker) {
			t.Fatalf("seed %d: a secret is in %s", seed, text)
		}
	}
}

func TestEveryFieldIsInTheTable(t *testing.T) {
	rows := map[string]int{}
	for _, f := range Fields() {
		if !f.Value(&app.App{}).IsValid() {
			t.Fatalf("App has no field %s", f.Name)
		}
		for _, name := range append(f.also, f.Name) {
			if f.Label != "" {
				rows[name]++
			}
		}
	}

	for _, f := range settingFields() {
		if rows[f.Name] != 1 {
			t.Errorf("App.%s has %d rows with a label in Fields, want 1; see \"Add a field to an app\" in CONTRIBUTING.md", f.Name, rows[f.Name])
		}
	}
}

func TestSettingsShowAllThatIsNotTheDefault(t *testing.T) {
	plain := fmt.Sprint(Settings(app.Status{App: app.App{Spec: app.Spec{Image: "nginx"}}}))
	want := "[{Image [nginx]} {Instances [0]} {Memory [no limit]} {Disk [no limit]} {CPU weight [100]} {Ports [the image's]} " +
		"{Check [connect to the primary port, timeout 1s]} {Routes [none]}]"
	if plain != want {
		t.Errorf("got %s, want %s", plain, want)
	}

	// The first are shown elsewhere or not at all, the others through the addresses that the brain reports.
	except := strings.Fields("Name Env Digest ImagePlatforms SecretVersions DataPeers NoRoutes PortRoutes")
	for _, f := range settingFields() {
		a := app.App{Spec: app.Spec{Image: "nginx"}}
		filler{rand.New(rand.NewPCG(1, 1)), true}.fill(reflect.ValueOf(&a).Elem().FieldByIndex(f.Index))
		if got := fmt.Sprint(Settings(app.Status{App: a})); got == plain && !slices.Contains(except, f.Name) {
			t.Errorf("%s isn't shown", f.Name)
		}
	}
}
