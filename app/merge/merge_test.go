package merge

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"lattice/app"
	"lattice/app/appdiff"
)

func TestEveryListAndStructHasARule(t *testing.T) {
	var check func(reflect.Type)
	check = func(parent reflect.Type) {
		for f := range parent.Fields() {
			inner := f.Type
			for inner.Kind() == reflect.Pointer || inner.Kind() == reflect.Map {
				inner = inner.Elem()
			}

			r, has := rules[f.Name]
			if !has && (inner.Kind() == reflect.Slice || inner.Kind() == reflect.Struct) {
				t.Errorf("say in rules how %s.%s is merged", parent.Name(), f.Name)
			}
			if inner.Kind() == reflect.Slice {
				inner = inner.Elem()
			}
			if r.byField {
				check(inner)
			}
		}
	}
	check(reflect.TypeFor[app.App]())
}

// fill sets v to a value that isn't zero, and that differs for each n, unless v is a bool.
func fill(v reflect.Value, n int) {
	switch kind := v.Kind(); {
	case !v.CanSet():
	case kind == reflect.String:
		v.SetString(string(rune('a' + n)))
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(int64(n))
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), n)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), n)
	case kind == reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		fill(element, n)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("key"), element)
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, n)
		}
	}
}

func TestOneRuleCoversAllFields(t *testing.T) {
	alwaysFromSource := []string{
		"Name", "ApplySet", "AppliedFrom", "DataPeers", "Origin", "Declared", "Compose", "Instances",
		"Image", "Digest", "ImageVolumes", "ImagePlatforms", "ImageCheck", "SecretVersions",
	}
	blank := app.App{Name: "web"}.Blank()
	deploy := func(file, current app.App) app.App { return Deploy(Source{App: file}, current) }

	for _, f := range reflect.VisibleFields(reflect.TypeFor[app.App]()) {
		_, isStatus := reflect.TypeFor[app.AppStatus]().FieldByName(f.Name)
		if f.Anonymous || isStatus || slices.Contains(alwaysFromSource, f.Name) {
			continue
		}

		with := func(a app.App, n int) app.App {
			fill(field(&a, f.Name), n)
			return a.WithDefaults()
		}
		expect := func(what string, got, want app.App) {
			if changes := appdiff.Diff(got, want); len(changes) > 0 {
				t.Errorf("%s, %s: these changes are missing: %v", f.Name, what, changes)
			}
		}

		silent := deploy(blank, blank)
		byHand := with(silent, 1)
		byFile := deploy(with(blank, 1), silent)
		expect("set by hand", deploy(blank, deploy(blank, byHand)), byHand)
		expect("set by the file", byFile, byHand)
		expect("changed in the file", deploy(with(blank, 2), byFile), with(blank, 2))
		expect("removed from the file", deploy(blank, byFile), blank)
		expect("taken over, then removed", deploy(blank, deploy(with(blank, 1), byHand)), blank)
		expect("undone", Apps(byFile, silent, byFile), blank)
		expect("its removal undone", Apps(silent, byFile, silent), byFile)
		expect("set by somebody else", Apps(silent, silent, byHand), byHand)
		expect("set during a build", Rebase(silent, silent, byHand), byHand)

		undone := Apps(byFile, silent, byFile)
		expect("the record after undoing", undone.AsDeclared(), undone)
	}
}

func TestUndoingKeepsOtherPeoplesChanges(t *testing.T) {
	release := func(host string, port, memoryMB int) app.App {
		a := app.App{Name: "web", Spec: app.Spec{Ports: []int{port}, MemoryMB: memoryMB}}.WithDefaults()
		a.Routes = []app.Route{{Host: host}}
		a.Declared = app.Declare(a)
		return a
	}
	before, failed := release("old", 80, 100), release("new", 81, 200)
	now := failed.WithDefaults()
	now.MemoryMB = 300
	now.Ports = append(now.Ports, 9000)
	now.Routes[0].Options = &app.RouteOptions{BasicAuth: []string{"ann:x"}}

	a := Apps(failed, before, now)
	const want = "300 [80 9000] new (basic-auth=ann:****), old (basic-auth=ann:****)\n"
	if got := fmt.Sprintln(a.MemoryMB, a.Ports, a.RoutesText()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
