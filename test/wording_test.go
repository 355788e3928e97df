package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// textReaders lists the functions that may look into a message, as TOP-LEVEL-DIRECTORY.FUNCTION, by why they may.
var textReaders = map[string]string{
	"another program or a library has written the text": `
		api.decodeError api.networkError apply.composeError apply.parseFormat
		apply.Reword apply.lineOf
		cells.Format cells.explainError cells.explainMissingGit cells.init cells.isDiskFull cells.newStartError
		cells.pullErrorMessage cells.trimNoise
		cloudfoundry.value cluster.Write cluster.explainJoinError internal.Run internal.logIn internal.readRefs
		leader.isMissingFile leader.runProcess leader.variablesAdvice node.RestoreFirewall node.readIptables node.ufwChanges
		registry.describeError registry.pushError`,

	"only text gets through, so both sides share a constant": `
		app.ParseActor cells.newPullError cloudfoundry.stagingError registry.IsTemporary`,

	"it reads the access log, whose formats don't change, and a test checks it against the router": `
		app.parseText`,

	"it reads the first line of a file that past releases have written": `
		store.ConvertInstalledConfig`,

	"it only rearranges a message, or looks for a name in it": `
		app.Findings cells.registryMessage cli.startHint cloudfoundry.createDesired cloudfoundry.parseManifestApp store.noRoom`,

	"it relies on how all texts of a kind begin: \"can't\" in the log, and \"don't ask\" in the help of --force": `
		logs.Handle cli.completeFlags`,
}

func TestNoDecisionReadsOurWording(t *testing.T) {
	allowed := map[string]bool{} // whether the function was found
	for _, names := range textReaders {
		for name := range strings.FieldsSeq(names) {
			allowed[name] = false
		}
	}

	for _, f := range sources(t) {
		top, _, _ := strings.Cut(strings.TrimPrefix(f.name, "../"), "/")
		if f.test || top == "test" || top == "examples" {
			continue
		}
		findTextReaders(t, f.name, nil, func(at token.Position, function string) {
			name := top + "." + function
			if _, ok := allowed[name]; ok {
				allowed[name] = true
				return
			}
			t.Errorf("%s: %s reads the wording of a message: use a cause, a field or errors.Is. If another program has written the text, "+
				"list the function in textReaders", at, name)
		})
	}

	for _, name := range slices.Sorted(maps.Keys(allowed)) {
		if !allowed[name] {
			t.Errorf("remove %s from textReaders", name)
		}
	}
}

func TestTextReadersAreFound(t *testing.T) {
	for code, want := range map[string]bool{
		`strings.Contains(err.Error(), name)`:             true,
		`strings.HasPrefix(in.Reason, prefix)`:            true,
		`text := err.Error(); strings.Contains(text, x)`:  true,
		`strings.Contains(line, "keeps trying")`:          true,
		`strings.HasSuffix(line, " continues")`:           true,
		`pattern.MatchString(e.Message)`:                  true,
		`fmt.Sscanf(e.Message, "volume %s", &v)`:          true,
		`_ = in.Reason == "its cell is lost"`:             true,
		`_ = in.Reason == ""`:                             false,
		`strings.Cut(err.Error(), "\n")`:                  false,
		`strings.HasPrefix(image, "docker.io/")`:          false,
		`strings.TrimPrefix(err.Error(), "validating x")`: false,
	} {
		got := false
		findTextReaders(t, "p.go", "package p; func _() {"+code+"}", func(token.Position, string) { got = true })
		if got != want {
			t.Errorf("%s: got %v, want %v", code, got, want)
		}
	}
}

// The dashboard gets the same messages. Only its editor may search them, to mark the lines and keys that the loader of Compose names.
func TestNoScriptReadsOurWording(t *testing.T) {
	const message = `\b(message|reason|summary|error|problem|advice)`
	reads := regexp.MustCompile(message + `\??\.(includes|startsWith|endsWith|match|search|indexOf)\((['"/` + "`" + `]|[A-Z])|` +
		`\.(test|exec)\([\w.?]*` + message + `\)`)

	scripts, _ := filepath.Glob("web/static/assets/*.js")
	pages, _ := filepath.Glob("web/static/assets/pages/*.js")
	if len(scripts) == 0 || len(pages) == 0 {
		t.Fatal("the dashboard's scripts weren't found")
	}
	for _, name := range slices.Concat(scripts, pages) {
		if filepath.Base(name) == "editor-view.js" {
			continue
		}
		code, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range reads.FindAll(code, -1) {
			t.Errorf("%s: %s reads the wording of a message: use a code or a field", name, found)
		}
	}
}

var (
	searchFunction = regexp.MustCompile(`^strings\.(Contains|Has|Cut|Index|LastIndex|Count)(Prefix|Suffix)?$|^fmt\.Sscanf$`)
	regexpMethod   = regexp.MustCompile(`\.(MatchString|Find(All)?String\w*)$`)
	messageName    = regexp.MustCompile(`(?i)(^|\.)(reason|message|hint|summary|problem|detail|held|actor|error|error\(\))$`)
	prose          = regexp.MustCompile(`[a-z']{2} [a-z']{2}|^ [a-z]{3}`)
)

// findTextReaders calls report where a function searches in something that is named like a message, or looks for words in any text.
// The arguments name and code are as for parser.ParseFile.
func findTextReaders(t *testing.T, name string, code any, report func(at token.Position, function string)) {
	t.Helper()
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, code, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}

	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok {
			continue
		}

		messages := messageVariables{}
		for node := range ast.Preorder(function) {
			messages.record(node)
			if messages.areReadBy(node) {
				report(positions.Position(node.Pos()), function.Name.Name)
			}
		}
	}
}

// messageVariables has the names of the variables that a message was assigned to.
type messageVariables map[string]bool

func (m messageVariables) record(node ast.Node) {
	if s, ok := node.(*ast.AssignStmt); ok && len(s.Lhs) == 1 && m.isMessage(s.Rhs[0]) {
		m[types.ExprString(s.Lhs[0])] = true
	}
}

func (m messageVariables) isMessage(e ast.Expr) bool {
	text := types.ExprString(e)
	return m[text] || messageName.MatchString(text)
}

func (m messageVariables) areReadBy(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.BinaryExpr:
		return (node.Op == token.EQL || node.Op == token.NEQ) && m.isMessage(node.X) && literalText(node.Y) != ""
	case *ast.CallExpr:
		switch function := types.ExprString(node.Fun); {
		case regexpMethod.MatchString(function):
			return m.isMessage(node.Args[0])
		case searchFunction.MatchString(function):
			wanted := literalText(node.Args[1])
			return (m.isMessage(node.Args[0]) && wanted != "\n") || prose.MatchString(wanted)
		}
	}
	return false
}

// literalText returns the value of a string literal, or "" for any other expression.
func literalText(e ast.Expr) string {
	literal, ok := e.(*ast.BasicLit)
	if !ok {
		return ""
	}
	text, _ := strconv.Unquote(literal.Value)
	return text
}
