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

func TestErrorsReturnEarly(t *testing.T) {
	for _, f := range sources(t) {
		if f.test {
			continue
		}

		eager, chained := findErrorStyles(t, f.name, nil)
		for _, at := range eager {
			t.Errorf("%s: cmp.Or makes its calls also after a failure: return early, or use errors.Join if everything must run", at)
		}
		for _, at := range chained {
			t.Errorf("%s: this continues a chain of 'if err == nil': return early, from a new function if a cleanup follows", at)
		}
	}
}

func TestErrorStylesAreFound(t *testing.T) {
	for code, want := range map[string][2]int{
		`return cmp.Or(err, f())`:                                                 {1, 0},
		`return cmp.Or(f(), g())`:                                                 {1, 0},
		`err = cmp.Or(f(), g())`:                                                  {1, 0},
		`h(cmp.Or(readErr, f()))`:                                                 {1, 0},
		`return cmp.Or(f(), err)`:                                                 {0, 0},
		`return cmp.Or(err, context.Cause(ctx))`:                                  {0, 0},
		`return cmp.Or(err, errors.New("none"))`:                                  {0, 0},
		`name = cmp.Or(name, f())`:                                                {0, 0},
		`_ = func() int { return cmp.Or(f(), g())}`:                               {0, 0},
		`if err == nil { x, err = f() }`:                                          {0, 1},
		`if err == nil { done() }`:                                                {0, 0},
		`if err == nil && a { err = f() }`:                                        {0, 0},
		`if err == nil && a { err = f() }; if b && err == nil { err = g() }`:      {0, 1},
		`if err == nil && a { err = f() }; h(); if err == nil && b { err = g() }`: {0, 0},
	} {
		eager, chains := findErrorStyles(t, "p.go", "package p; func _() error {"+code+"}")
		if got := [2]int{len(eager), len(chains)}; got != want {
			t.Errorf("%s: got %v, want %v", code, got, want)
		}
	}
}

// findErrorStyles returns where a file chooses among errors with calls in cmp.Or, and where it continues chains of errors. The
// arguments name and code are as for parser.ParseFile.
func findErrorStyles(t *testing.T, name string, code any) (eager, chains []token.Position) {
	t.Helper()
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, code, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}

	var lastLink *ast.IfStmt
	ast.PreorderStack(file, nil, func(node ast.Node, parents []ast.Node) bool {
		if statement, ok := node.(*ast.IfStmt); ok && isLink(statement) {
			// A single link with a further condition is an extra check. Two in a row are a chain.
			isUnconditional := types.ExprString(statement.Cond) == "err == nil"
			if isUnconditional || follows(statement, lastLink, parents[len(parents)-1]) {
				chains = append(chains, positions.Position(statement.Pos()))
			}
			lastLink = statement
		}
		if call, ok := node.(*ast.CallExpr); ok && isEagerOr(call) && yieldsError(call, parents) {
			eager = append(eager, positions.Position(call.Pos()))
		}
		return true
	})
	return eager, chains
}

// isLink reports whether s only assigns err, and only if there has been no error so far.
func isLink(s *ast.IfStmt) bool {
	conditions := strings.Split(types.ExprString(s.Cond), " && ")
	return s.Init == nil && slices.Contains(conditions, "err == nil") && len(s.Body.List) == 1 && assignsErr(s.Body.List[0])
}

// follows reports whether s comes right after previous in the block parent.
func follows(s, previous ast.Stmt, parent ast.Node) bool {
	block, ok := parent.(*ast.BlockStmt)
	if !ok {
		return false
	}
	i := slices.Index(block.List, s)
	return i > 0 && block.List[i-1] == previous
}

func assignsErr(node ast.Node) bool {
	assignment, ok := node.(*ast.AssignStmt)
	return ok && types.ExprString(assignment.Lhs[len(assignment.Lhs)-1]) == "err"
}

// isEagerOr reports whether call is a cmp.Or with a later argument that may do more than read or make an error.
func isEagerOr(call *ast.CallExpr) bool {
	hasEffect := func(arg ast.Expr) bool {
		inner, ok := arg.(*ast.CallExpr)
		if !ok {
			return false
		}
		name := types.ExprString(inner.Fun)
		return !strings.HasSuffix(name, ".Err") && !slices.Contains([]string{"context.Cause", "errors.New", "fmt.Errorf"}, name)
	}
	return types.ExprString(call.Fun) == "cmp.Or" && slices.ContainsFunc(call.Args[1:], hasEffect)
}

// yieldsError guesses from the names and the place of a call whether its result is an error.
func yieldsError(call *ast.CallExpr, parents []ast.Node) bool {
	isNamedLikeError := func(arg ast.Expr) bool {
		text := strings.ToLower(types.ExprString(arg))
		return strings.HasSuffix(text, "err") || strings.HasSuffix(text, ".err()")
	}
	parent := parents[len(parents)-1]
	if slices.ContainsFunc(call.Args, isNamedLikeError) || assignsErr(parent) {
		return true
	}

	returned, ok := parent.(*ast.ReturnStmt)
	if !ok || returned.Results[len(returned.Results)-1] != call {
		return false
	}
	results := enclosingFunction(parents).Results.List
	return types.ExprString(results[len(results)-1].Type) == "error"
}

func enclosingFunction(parents []ast.Node) (innermost *ast.FuncType) {
	for _, parent := range parents {
		switch parent := parent.(type) {
		case *ast.FuncDecl:
			innermost = parent.Type
		case *ast.FuncLit:
			innermost = parent.Type
		}
	}
	return innermost
}
