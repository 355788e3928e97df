package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

const (
	hiddenStatement = "this if or switch starts with a statement that it doesn't test: put that statement on its own line"
	tooManyValues   = "this statement assigns three or more values: give each assignment its own line"
	mixedOperators  = "this condition mixes && and ||: add brackets, or give its parts names"
	crowdedLiteral  = "this literal has several lines, and several fields on one of them: give each field its own line"
)

func TestStyle(t *testing.T) {
	for _, f := range sources(t) {
		checkStyle(t, f.name, nil, func(at token.Position, problem string) { t.Errorf("%s: %s", at, problem) })
	}
}

func TestStyleProblemsAreFound(t *testing.T) {
	for want, examples := range map[string][]string{
		"": {
			`if v, ok := m[k]; ok {}`,
			`if x, err = f(); err != nil {}`,
			`if got, want := f(), 1; got != want {}`,
			`if s.at = f(); s.at.IsZero() {}`,
			`switch n := f(); { case a: case n > 1: }`,
			`switch v := f(); v.(type) {}`,
			`a, b = b, a`,
			`a, b, c := f()`,
			`_ = (a && b) || c || (d && (e || f))`,
			`_ = T{A: 1, B: 2}`,
			"_ = T{\nA: 1,\nB: U{C: 2, D: 3},\n}",
			"_ = map[K]int{\nA: 1, B: 2,\n}",
			"_ = []int{\n1, 2,\n}",
		},
		crowdedLiteral: {
			"_ = T{\nA: 1, B: 2,\n}",
			"_ = T{A: 1, B: func() {\n}}",
		},
		hiddenStatement: {
			`if mu.Unlock(); err != nil {}`,
			`if c <- 1; ok {}`,
			`if n++; n > 1 {}`,
			`if n += 2; n > 1 {}`,
			`if _ = f(); ok {}`,
			`if s.a = 1; s.b {}`,
			`if a := 1; s.a {}`,
			`if a, b = 1, 2; a > 0 {}`,
			`if a {} else if f(); b {}`,
			`switch n := f(); x { case 1: g(n) }`,
			`switch f(); v.(type) {}`,
		},
		tooManyValues: {
			`a, b, c = 1, 2, 3`,
			`var a, b, c = 1, 2, 3`,
			`for a, b, c := 1, 2, 3; ; {}`,
		},
		mixedOperators: {
			`_ = a && b || c`,
			`f(func() bool { return a || b && c })`,
		},
	} {
		for _, code := range examples {
			var got string
			checkStyle(t, "p.go", "package p; func _() {"+code+"}", func(_ token.Position, problem string) { got += problem })
			if got != want {
				t.Errorf("%s: got %q, want %q", code, got, want)
			}
		}
	}
}

// checkStyle calls report for each problem in a file. The arguments name and code are as for parser.ParseFile.
func checkStyle(t *testing.T, name string, code any, report func(at token.Position, problem string)) {
	t.Helper()
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, code, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}

	isTest := strings.HasSuffix(name, "_test.go")
	for node := range ast.Preorder(file) {
		if problem := styleProblem(node); problem != "" {
			report(positions.Position(node.Pos()), problem)
		}
		if literal, ok := node.(*ast.CompositeLit); ok && !isTest && isCrowded(literal, positions) {
			report(positions.Position(node.Pos()), crowdedLiteral)
		}
	}
}

// isCrowded reports whether the literal of a struct has several lines, and names two fields on one of them.
func isCrowded(literal *ast.CompositeLit, positions *token.FileSet) bool {
	line := func(at token.Pos) int { return positions.Position(at).Line }
	_, isMap := literal.Type.(*ast.MapType)
	if isMap || line(literal.Lbrace) == line(literal.Rbrace) {
		return false
	}

	for i, element := range literal.Elts {
		pair, ok := element.(*ast.KeyValueExpr)
		if !ok {
			return false
		}
		if _, isField := pair.Key.(*ast.Ident); !isField {
			return false
		}
		if i > 0 && line(literal.Elts[i-1].End()) == line(element.Pos()) {
			return true
		}
	}
	return false
}

// styleProblem returns what is wrong with a node itself, or "".
func styleProblem(node ast.Node) string {
	switch node := node.(type) {
	case *ast.AssignStmt:
		if len(node.Rhs) >= 3 {
			return tooManyValues
		}
	case *ast.ValueSpec:
		if len(node.Values) >= 3 {
			return tooManyValues
		}
	case *ast.BinaryExpr:
		if node.Op == token.LOR && (isAnd(node.X) || isAnd(node.Y)) {
			return mixedOperators
		}
	}

	if init, conditions := initAndConditions(node); init != nil && !isTested(init, conditions) {
		return hiddenStatement
	}
	return ""
}

func isAnd(expr ast.Expr) bool {
	binary, ok := expr.(*ast.BinaryExpr)
	return ok && binary.Op == token.LAND
}

// initAndConditions returns the init statement of an if or a switch, and the expressions that choose the branch.
func initAndConditions(node ast.Node) (init ast.Stmt, conditions []ast.Node) {
	switch node := node.(type) {
	case *ast.IfStmt:
		return node.Init, []ast.Node{node.Cond}
	case *ast.TypeSwitchStmt:
		return node.Init, []ast.Node{node.Assign}
	case *ast.SwitchStmt:
		if node.Tag != nil {
			return node.Init, []ast.Node{node.Tag}
		}
		for _, clause := range node.Body.List {
			for _, expr := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, expr)
			}
		}
		return node.Init, conditions
	}

	return nil, nil
}

// isTested reports whether init is a plain assignment, and the conditions use a result of each of its right-hand sides.
func isTested(init ast.Stmt, conditions []ast.Node) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok || (assignment.Tok != token.ASSIGN && assignment.Tok != token.DEFINE) {
		return false
	}

	tested := 0
	for _, target := range assignment.Lhs {
		if slices.ContainsFunc(conditions, func(condition ast.Node) bool { return containsExpr(condition, target) }) {
			tested++
		}
	}
	return tested >= len(assignment.Rhs)
}

// containsExpr reports whether target occurs in root. The field in s.x doesn't count as the variable x.
func containsExpr(root ast.Node, target ast.Expr) bool {
	want := types.ExprString(target)
	fields := map[ast.Expr]bool{}
	for node := range ast.Preorder(root) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			fields[selector.Sel] = true
		}
		if expr, ok := node.(ast.Expr); ok && !fields[expr] && types.ExprString(expr) == want {
			return true
		}
	}
	return false
}
