package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// The tiers are named after the functions of package tier.
const (
	unmarked    = ""
	integration = "Integration"
	long        = "Long"
	manual      = "Manual"
)

// A test is a top-level test, fuzz test or example.
type test struct {
	pkg  string // its directory, relative to the repository's root
	name string
	tier string
	part string // only for long tests

	// These are the lines //test:race and //test:norace in the test's comment. They override the default of its package.
	race, noRace bool
}

// findTests returns the tests below the current directory that are built on this machine with the build tags.
func findTests(tags []string) ([]test, error) {
	context := build.Default
	context.BuildTags = tags

	var tests []test
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		isHidden := path != "." && strings.HasPrefix(entry.Name(), ".")
		if entry.IsDir() && (isHidden || entry.Name() == "testdata" || path == "build") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		if isBuilt, err := context.MatchFile(filepath.Split(path)); !isBuilt {
			return err
		}

		found, err := parseTests(path, nil)
		tests = append(tests, found...)
		return err
	})
	return tests, err
}

// parseTests returns a file's tests. It refuses a mark that would have no effect. The arguments are as for parser.ParseFile.
func parseTests(path string, code any) ([]test, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, code, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}

	var tests []test
	firstStatements := map[ast.Node]bool{}
	for _, decl := range file.Decls {
		function, ok := decl.(*ast.FuncDecl)
		if !ok || !isTest(function) {
			continue
		}

		t := test{
			pkg:    filepath.Dir(path),
			name:   function.Name.Name,
			race:   hasDirective(function, "//test:race"),
			noRace: hasDirective(function, "//test:norace"),
		}
		if body := function.Body.List; len(body) > 0 {
			t.tier, t.part = parseMark(body[0])
			firstStatements[body[0]] = true
		}
		if t.tier == long && !slices.Contains(parts, t.part) {
			return nil, fmt.Errorf("%s: %s: %w", path, t.name, unknownPart(t.part))
		}
		tests = append(tests, t)
	}

	for node := range ast.Preorder(file) {
		if tier, _ := parseMark(node); tier != unmarked && !firstStatements[node] {
			return nil, fmt.Errorf("%s: tier.%s must be the first statement of a top-level test", positions.Position(node.Pos()), tier)
		}
	}
	return tests, nil
}

func isTest(function *ast.FuncDecl) bool {
	name := function.Name.Name
	hasPrefix := strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") || strings.HasPrefix(name, "Example")
	return hasPrefix && name != "TestMain" && function.Recv == nil
}

func hasDirective(function *ast.FuncDecl, directive string) bool {
	return function.Doc != nil && slices.ContainsFunc(function.Doc.List, func(line *ast.Comment) bool {
		return strings.Fields(line.Text)[0] == directive
	})
}

// parseMark returns the tier and the part of a statement such as tier.Long(t, "upgrades"). Any other node is unmarked.
func parseMark(node ast.Node) (tier, part string) {
	statement, ok := node.(*ast.ExprStmt)
	if !ok {
		return unmarked, ""
	}
	call, ok := statement.X.(*ast.CallExpr)
	if !ok {
		return unmarked, ""
	}
	tier, ok = strings.CutPrefix(types.ExprString(call.Fun), "tier.")
	if !ok {
		return unmarked, ""
	}

	if tier == long && len(call.Args) == 2 {
		part = strings.Trim(types.ExprString(call.Args[1]), `"`)
	}
	return tier, part
}
