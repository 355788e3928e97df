package test

import (
	"flag"
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"lattice/store"
	"lattice/test/releases"
)

var update = flag.Bool("update", false, "add new fields to "+storedTypesFile)

const (
	storedTypesFile   = "store/migrations/stored_types.txt"
	storedTypesHeader = "# The types that Lattice stores, and their fields. 'make docs' adds new ones. CONTRIBUTING.md says more.\n"
)

// Stored types are found by their use: as the type argument of one of storingGenerics, or as the last argument of one of storingCalls.
// Those that are encoded in another way are in otherStoredTypes.
var (
	storingGenerics = "internal/table.Open store.loadAll registry.openTable cloudfoundry.records operations.Recovery"
	storingCalls    = "(internal/table.Batch).Put internal/atomicfile.WriteJSON"

	otherStoredTypes = []string{
		"app.DatabaseBackup", "app.Event", "app.ReleaseSource", "auth.Keyring", "cells/agent.recordFile", "cells/backup.notes",
		"cells/lease.state", "cells/volumes.record", "cli/cmdutil.targetConfig", "leader/deploys.entry", "logs.state",
		"node/history.update", "node/replica/backup.Info",
	}
)

// storedTypes has the shapes of fields by their names, for each struct by its name. A shape is a word such as "string" or the name of
// a struct, after any number of "[]" and "map[]". The fields of storedRoots are the types that are stored by themselves.
type storedTypes map[string]map[string]string

const storedRoots = "stored"

// TestStoredTypesLoseNoField compares the types with their last known fields. Data would lose a field at its next change if the field
// is deleted, or gets another name or type.
func TestStoredTypesLoseNoField(t *testing.T) {
	text, err := os.ReadFile(storedTypesFile)
	if err != nil {
		t.Fatal(err)
	}

	now := findStoredTypes(t)
	if lost := parseStoredTypes(string(text)).lostIn(now); len(lost) > 0 {
		t.Fatalf("stored data would lose these fields. Add a migration, and then delete their lines from %s:\n%s",
			storedTypesFile, strings.Join(lost, "\n"))
	}

	isChanged := now.String() != string(text)
	if isChanged && store.Schema == releases.LastSchema {
		t.Fatal("the last release would drop the new fields: add a migration, even one that does nothing, so that it refuses the data")
	}

	if *update {
		err = os.WriteFile(storedTypesFile, []byte(now.String()), 0o644)
	} else if isChanged {
		err = fmt.Errorf("%s lacks new fields: run 'make docs'", storedTypesFile)
	}
	if err != nil {
		t.Error(err)
	}
}

func TestLostFieldsAreFound(t *testing.T) {
	const before = "stored a.Row a.Row\na.Row name string\na.Row ports []a.Port\na.Port number int\na.Port next a.Port\n"
	for _, c := range []struct{ from, to, want string }{
		{"a.Row name string", "a.Row name string\na.Row added bool", ""},
		{"a.Port", "b.Renamed", ""},
		{"a.Row name string\n", "", "a.Row name string"},
		{"a.Row name", "a.Row title", "a.Row name string"},
		{"number int", "number string", "a.Port number int"},
		{"ports []", "ports map[]", "a.Row ports []a.Port"},
		{"stored a.Row a.Row\n", "", "stored a.Row a.Row"},
	} {
		lost := parseStoredTypes(before).lostIn(parseStoredTypes(strings.ReplaceAll(before, c.from, c.to)))
		if got := strings.Join(lost, "\n"); got != c.want {
			t.Errorf("%q becomes %q: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func parseStoredTypes(text string) storedTypes {
	all := storedTypes{}
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) == 3 {
			all.add(words[0], words[1], words[2])
		}
	}
	return all
}

func (all storedTypes) add(name, field, shape string) {
	if all[name] == nil {
		all[name] = map[string]string{}
	}
	all[name][field] = shape
}

func (all storedTypes) String() string {
	var lines []string
	for name, fields := range all {
		for field, shape := range fields {
			lines = append(lines, name+" "+field+" "+shape+"\n")
		}
	}

	slices.Sort(lines)
	return storedTypesHeader + strings.Join(lines, "")
}

var collections = regexp.MustCompile(`^(\[\]|map\[\])*`)

// lostIn returns the lines of the fields that now lacks. It follows fields and not the names of structs, which stored data doesn't have.
func (all storedTypes) lostIn(now storedTypes) []string {
	lost := map[string]bool{}
	compared := map[[2]string]bool{}

	var compare func(was, is string)
	compare = func(was, is string) {
		if compared[[2]string{was, is}] {
			return
		}

		compared[[2]string{was, is}] = true
		for field, old := range all[was] {
			shape := now[is][field]
			oldItem, item := collections.ReplaceAllString(old, ""), collections.ReplaceAllString(shape, "")
			areStructs := all[oldItem] != nil && now[item] != nil && collections.FindString(old) == collections.FindString(shape)
			if areStructs {
				compare(oldItem, item)
			} else if shape != old {
				lost[was+" "+field+" "+old] = true
			}
		}
	}

	compare(storedRoots, storedRoots)
	return slices.Sorted(maps.Keys(lost))
}

// findStoredTypes type-checks the packages that may store something.
func findStoredTypes(t *testing.T) storedTypes {
	t.Helper()
	storing := map[string]bool{}
	for _, name := range otherStoredTypes {
		storing[module+name[:strings.LastIndex(name, ".")]] = true
	}
	for _, f := range sources(t) {
		mayStore := slices.ContainsFunc(f.imports, func(imp string) bool {
			return listed("internal/table internal/atomicfile operations", strings.TrimPrefix(imp, module))
		})
		if mayStore && !f.test && !listed("test internal", top(f.pkg)) {
			storing[module+f.pkg] = true
		}
	}

	const mode = packages.NeedName | packages.NeedImports | packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesInfo
	loaded, err := packages.Load(&packages.Config{Mode: mode, Env: append(os.Environ(), "GOOS=linux")}, slices.Collect(maps.Keys(storing))...)
	if err != nil || packages.PrintErrors(loaded) > 0 {
		t.Fatalf("can't load the packages: %v", err)
	}

	all := storedTypes{}
	slices.SortFunc(loaded, func(a, b *packages.Package) int { return strings.Compare(a.PkgPath, b.PkgPath) })
	for _, p := range loaded {
		for _, root := range storedIn(p) {
			shape := all.shapeOf(root, strings.TrimPrefix(p.PkgPath, module)+".unnamed")
			if item := collections.ReplaceAllString(shape, ""); all[item] != nil {
				all.add(storedRoots, item, item)
			}
		}
	}

	for _, name := range otherStoredTypes {
		if all[storedRoots][name] == "" {
			t.Errorf("otherStoredTypes has %s, which doesn't exist", name)
		}
	}
	return all
}

// storedIn returns the types that a package stores.
func storedIn(p *packages.Package) (roots []types.Type) {
	ours := strings.NewReplacer(module, "")
	for _, name := range p.Types.Scope().Names() {
		if slices.Contains(otherStoredTypes, ours.Replace(p.PkgPath)+"."+name) {
			roots = append(roots, p.Types.Scope().Lookup(name).Type())
		}
	}

	for ident, instance := range p.TypesInfo.Instances {
		if generic := p.TypesInfo.Uses[ident]; listed(storingGenerics, ours.Replace(generic.Pkg().Path())+"."+generic.Name()) {
			roots = append(roots, instance.TypeArgs.At(0))
		}
	}

	for _, file := range p.Syntax {
		for node := range ast.Preorder(file) {
			call, isCall := node.(*ast.CallExpr)
			if !isCall {
				continue
			}
			name, isQualified := call.Fun.(*ast.SelectorExpr)
			if !isQualified {
				continue
			}
			if f, ok := p.TypesInfo.Uses[name.Sel].(*types.Func); ok && listed(storingCalls, ours.Replace(f.FullName())) {
				roots = append(roots, p.TypesInfo.TypeOf(call.Args[len(call.Args)-1]))
			}
		}
	}
	return roots
}

// shapeOf returns the shape of a type in JSON, and adds the structs in it. name is for a struct without a name of its own.
func (all storedTypes) shapeOf(t types.Type, name string) string {
	if named, ok := types.Unalias(t).(*types.Named); ok && named.Obj().Pkg() != nil {
		name = strings.TrimPrefix(named.Obj().Pkg().Path(), module) + "." + named.Obj().Name()
		methods := types.NewMethodSet(types.NewPointer(named))
		if methods.Lookup(nil, "MarshalText") != nil || methods.Lookup(nil, "MarshalJSON") != nil {
			return "encoded:" + named.Obj().Name()
		}
	}

	switch t := t.Underlying().(type) {
	case *types.Pointer:
		return all.shapeOf(t.Elem(), name)
	case *types.Slice:
		return "[]" + all.shapeOf(t.Elem(), name)
	case *types.Array:
		return "[]" + all.shapeOf(t.Elem(), name)
	case *types.Map:
		return "map[]" + all.shapeOf(t.Elem(), name)
	case *types.Struct:
		if all[name] == nil {
			all[name] = map[string]string{}
			all.addFields(name, t)
		}
		return name
	case *types.Basic:
		return strings.TrimSuffix(types.Typ[t.Kind()].Name(), "64")
	}
	return "any"
}

// addFields adds the fields of a struct as encoding/json names them. A struct's own fields hide those of the structs that it embeds.
func (all storedTypes) addFields(name string, s *types.Struct) {
	var embedded []*types.Struct
	for i := range s.NumFields() {
		f := s.Field(i)
		field, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ",")
		t := f.Type().Underlying()
		if pointer, ok := t.(*types.Pointer); ok {
			t = pointer.Elem().Underlying()
		}

		if inner, isStruct := t.(*types.Struct); isStruct && f.Embedded() && field == "" {
			embedded = append(embedded, inner)
			continue
		}
		if field == "" {
			field = f.Name()
		}
		if f.Exported() && field != "-" && all[name][field] == "" {
			all.add(name, field, all.shapeOf(f.Type(), name+"."+f.Name()))
		}
	}

	for _, inner := range embedded {
		all.addFields(name, inner)
	}
}
