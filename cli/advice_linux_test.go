package cli

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/cli/apps"
)

// Messages all over the source tell users which command to run. This test finds those commands, and checks that the
// command line accepts them as printed. advice_cluster_test.go runs them on a cluster, and checks that they help.
func TestAdviceIsValid(t *testing.T) {
	root := documentedRoot()
	count := 0
	root.InitDefaultHelpCmd()

	for at, text := range messages(t) {
		isPattern := strings.Contains(at, "spellings.go") && strings.HasPrefix(text, "ltc ")
		if isPattern || strings.HasPrefix(text, "lattice apps of ") { // the name of a CA
			continue
		}
		for _, line := range adviceIn(root, text) {
			count++
			if err := checkCommandLine(root, line); err != nil {
				t.Errorf("%s: the advice %q doesn't work: %v", at, line, err)
			}
		}
	}
	if count < 200 {
		t.Errorf("found only %d commands in messages", count)
	}
}

// A remedy is a list of arguments, which the test above can't see in a message.
func TestRemediesAreValid(t *testing.T) {
	root := documentedRoot()
	count := 0
	walkRemedyCode(t, func(at string, n ast.Node) {
		if literal, ok := n.(*ast.CompositeLit); ok && literal.Type != nil && types.ExprString(literal.Type) == "app.Remedy" {
			t.Errorf("%s: use app.NewRemedy, so that the command is checked", at)
		}

		call, ok := n.(*ast.CallExpr)
		if !ok || !remedyFunction.MatchString(types.ExprString(call.Fun)) {
			return
		}

		var words []string
		for _, arg := range call.Args[1:] {
			words = append(words, textOf(arg))
		}
		count++
		if err := checkRemedy(root, words); err != nil {
			t.Errorf("%s: the remedy %q doesn't work: %v", at, words, err)
		}
	})
	if count < 40 {
		t.Errorf("found only %d remedies", count)
	}
}

func TestInvalidRemediesAreFound(t *testing.T) {
	root := documentedRoot()
	for _, words := range [][]string{{}, {"operation", "cancel"}, {"operation show", "%s"}, {"start", "APP"}, {"start", "%s", "--now"}} {
		if checkRemedy(root, words) == nil {
			t.Errorf("%q is accepted", words)
		}
	}
}

var remedyFunction = regexp.MustCompile(`^(app\.)?New(Admin)?Remedy$`)

// checkRemedy checks the arguments of a remedy, which must work without any change.
func checkRemedy(root *cobra.Command, words []string) error {
	line := strings.Join(words, " ")
	if len(words) == 0 || len(strings.Fields(line)) != len(words) || line != strings.ToLower(line) {
		return errors.New("each argument must be one word, and no placeholder")
	}
	return checkCommandLine(root, line)
}

// walkRemedyCode calls visit for each node of the Go files that mention remedies, without the tests.
func walkRemedyCode(t *testing.T, visit func(at string, n ast.Node)) {
	files := token.NewFileSet()
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains(notOurCode, d.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}

		code, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(code), "Remedy") {
			return err
		}
		file, err := parser.ParseFile(files, path, code, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			visit(files.Position(n.Pos()).String(), n)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// notOurCode has the names of the directories whose messages aren't for users of Lattice.
var notOurCode = []string{".git", "build", "examples", "test", "testdata", "vendor"}

func TestInvalidAdviceIsFound(t *testing.T) {
	root := documentedRoot()
	for text, valid := range map[string]bool{
		"'ltc volume move %s --to CELL' moves it":           true,
		"upload them first, as 'ltc create' does":           true,
		"then run: lattice cell --join ADDR --token-file F": true,
		"'ltc volume-list' lists them":                      false,
		"`ltc scale %s` scales it":                          false,
		"use 'ltc update %s --no-such-flag'":                false,
		"then run: lattice cell --join":                     false,
	} {
		found := adviceIn(root, text)
		if got := !slices.ContainsFunc(found, func(line string) bool { return checkCommandLine(root, line) != nil }); got != valid {
			t.Errorf("%q has the commands %q, and is valid: %v; want %v", text, found, got, valid)
		}
	}
}

var (
	quotedCommand = regexp.MustCompile("['`>](?:sudo )?(?:ltc|lattice) ([a-z-][^'`<]*)['`<]( does| do\\b| and 'ltc [a-z]+' do\\b)?")
	bareCommand   = regexp.MustCompile(`(?:^|: |; |\| |sudo |HOST |run |then )(?:\./)?(?:ltc|lattice) ([a-z][^;|,(>'\n]*)`)
	quoted        = regexp.MustCompile(`"[^"]*"`)
	verb          = regexp.MustCompile(`%(\[\d\])?[.\d]*[a-z]`)
)

// adviceIn returns the command lines in a message, without the program.
func adviceIn(root *cobra.Command, text string) []string {
	var all []string
	for _, m := range quotedCommand.FindAllStringSubmatch(text, -1) {
		if m[2] == "" && !strings.HasPrefix(text, "# Written by") { // otherwise it only names a command: "as 'ltc apply' does"
			all = append(all, m[1])
		}
	}

	for _, m := range bareCommand.FindAllStringSubmatch(quotedCommand.ReplaceAllString(text, ""), -1) {
		if cmd, _, _ := root.Find(strings.Fields(m[1])[:1]); cmd != nil && cmd != root { // unlike "lattice is running"
			all = append(all, strings.TrimRight(m[1], ". "))
		}
	}
	return all
}

// checkCommandLine checks the subcommands, the flags and the number of arguments. A formatting verb stands for one
// argument, or at the end of `update APP` for a flag.
func checkCommandLine(root *cobra.Command, line string) error {
	line, _, _ = strings.Cut(line, " < ")
	cmd, words, err := root.Find(apps.ComposeArgs(strings.Fields(quoted.ReplaceAllString(line, "TEXT"))))
	if err != nil || slices.Contains(words, "--help") {
		return err
	}

	cmd.InheritedFlags() // adds them to Flags
	var args []string
	for i := 0; i < len(words); i++ {
		name, _, hasValue := strings.Cut(words[i], "=")
		if name == "--" {
			args = append(args, words[i:]...)
			break
		}
		if !strings.HasPrefix(name, "-") || name == "-" {
			args = append(args, verb.ReplaceAllString(words[i], "1"))
			continue
		}

		flag := cmd.Flags().Lookup(strings.TrimPrefix(name, "--"))
		if len(name) == 2 {
			flag = cmd.Flags().ShorthandLookup(name[1:])
		}

		switch {
		case flag == nil && verb.MatchString(name):
			i++
		case flag == nil:
			return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), name)
		case flag.NoOptDefVal == "" && !hasValue:
			i++
			if i == len(words) {
				return fmt.Errorf("%s needs a value", name)
			}
		}
	}

	if cmd.Name() == "update" && len(args) == 2 && (args[1] == "1" || args[1] == "…") {
		args = args[:1]
	}
	if cmd.Name() == "update" && len(args) == 0 && slices.Contains(words, "--project") { // it changes the project's settings
		return nil
	}
	if cmd.Flag("as") != nil && slices.Contains(words, "--as") { // it takes the place of the image
		return nil
	}
	if cmd == root && len(args) > 0 {
		return fmt.Errorf("there is no command %s", args[0])
	}

	cmd.Flags().Init(cmd.Name(), pflag.ContinueOnError) // forgets where the last line had its --
	if err := cmd.Flags().Parse(args); err != nil {
		return err
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}

// messages returns the texts in Lattice's Go code and in the dashboard, by their position.
func messages(t *testing.T) map[string]string {
	all := map[string]string{}
	files := token.NewFileSet()
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains(notOurCode, d.Name()):
			return fs.SkipDir
		case strings.HasSuffix(path, ".js"):
			text, err := os.ReadFile(path)
			for i, code := range regexp.MustCompile(`<code>(ltc|lattice) [a-z][^<]*<`).FindAllString(string(text), -1) {
				all[fmt.Sprint(path, " #", i)] = regexp.MustCompile(`\$\{[^}]*\}`).ReplaceAllString(code, "%s")
			}
			return err
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}

		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}

		ast.Inspect(file, func(n ast.Node) bool {
			text, more := messageOf(n)
			if text != "" {
				all[files.Position(n.Pos()).String()] = text
			}
			return more
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var (
	programName = regexp.MustCompile(`(?i)program`)
	programVerb = regexp.MustCompile(`(^|['` + "`" + `]|: )%(\[1\])?s ([a-z])`)
)

// messageOf returns the message that a piece of code makes, if any, and whether there may be others inside it.
func messageOf(n ast.Node) (text string, more bool) {
	switch n := n.(type) {
	case *ast.KeyValueExpr:
		switch key := types.ExprString(n.Key); {
		case key == "Long" || key == "Short" || key == "Example": // help, which is prose
			return "", false
		case key == "Command" && strings.Contains(textOf(n.Value), " "), key == "Command" && strings.Contains(textOf(n.Value), "-"):
			return "'ltc " + strings.TrimPrefix(textOf(n.Value), "ltc ") + "'", false // of an app.Problem or app.Alert
		}
	case *ast.CallExpr:
		if len(n.Args) == 0 {
			break
		}
		if strings.HasSuffix(types.ExprString(n.Fun), ".command") && textOf(n.Args[0]) != "%s" { // a suggestion of explain
			return "'ltc " + textOf(n.Args[0]) + "'", false
		}
		if i := slices.IndexFunc(n.Args, func(e ast.Expr) bool { return programName.MatchString(types.ExprString(e)) }); i > 0 {
			for _, arg := range n.Args[:i] {
				if programVerb.MatchString(textOf(arg)) {
					return programVerb.ReplaceAllString(textOf(arg), "${1}ltc $3"), false
				}
			}
		}
	case *ast.BinaryExpr, *ast.BasicLit:
		if text = textOf(n.(ast.Expr)); text != "%s" {
			return text, false
		}
	}

	return "", true
}

// textOf returns the text of a string expression, with %s for what is only known at run time.
func textOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return text
		}
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			return textOf(e.X) + textOf(e.Y)
		}
	case *ast.CallExpr:
		if types.ExprString(e.Fun) == "fmt.Sprintf" {
			return textOf(e.Args[0])
		}
	}

	if programName.MatchString(types.ExprString(e)) {
		return "ltc"
	}
	return "%s"
}
