package test

import (
	"bytes"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
)

func TestReadmeIsShort(t *testing.T) {
	const maxWords = 800

	readme, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	if words := len(bytes.Fields(readme)); words > maxWords {
		t.Errorf("README.md has %d words, want at most %d: move details to a guide", words, maxWords)
	}
}

// TestDocsAreShort counts the words of all pages except the generated command reference, as wc -w does.
func TestDocsAreShort(t *testing.T) {
	const maxWords = 65_000

	words := 0
	err := fs.WalkDir(os.DirFS("."), "docs", func(name string, _ fs.DirEntry, err error) error {
		if name == "docs/reference/commands" {
			return fs.SkipDir
		}
		if err != nil || path.Ext(name) != ".md" {
			return err
		}

		page, err := os.ReadFile(name)
		words += len(bytes.Fields(page))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if words > maxWords {
		t.Errorf("the docs have %d words, want at most %d: drop what no user needs, and keep whole sentences", words, maxWords)
	}
}

// TestLinks checks the relative links, pictures and anchors in all Markdown files, the paths of pages that other files
// mention, and that every page is in an index.
func TestLinks(t *testing.T) {
	for _, problem := range linkProblems(t, os.DirFS(".")) {
		t.Error(problem)
	}
}

func TestLinkProblemsAreFound(t *testing.T) {
	for name, test := range map[string]struct{ file, content, want string }{
		"good links":        {"a.md", "# Top\n[a](#top) [b](docs/) [c](docs/page.md#whats-git_push-02-1) [d](https://example.com/x)", ""},
		"code":              {"a.md", "`[a](gone.md)`\n```\n[a](gone.md)\n```", ""},
		"missing page":      {"a.md", "[two\nlines](gone.md)", "a.md: gone.md: no such file"},
		"missing picture":   {"a.md", "| a |\n|---|\n| ![a](gone.png) |", "a.md: gone.png: no such file"},
		"reference":         {"a.md", "[a]\n\n[a]: gone.md", "a.md: gone.md: no such file"},
		"comment as anchor": {"a.md", "[a](#b)\n```sh\n# b\n```", "a.md: #b: no such heading"},
		"path in a script":  {"tool/a", "# See docs/page.md and ../docs/gone.md.", "tool/a: docs/gone.md: no such file"},
		"anchor in code":    {"a.go", "// docs/page.md#gone", "a.go: docs/page.md#gone: no such heading"},
		"others' docs":      {"a.go", "// https://example.com/docs/a.md htdocs/a.md", ""},
		"not in the index":  {"docs/guides/a.md", "# A", "docs/guides/a.md: add it to docs/README.md"},
	} {
		files := fstest.MapFS{
			"docs/README.md": {Data: []byte("[Page](page.md)")},
			"docs/page.md":   {Data: []byte("# What's `git_push` 0.2?\n## What's `git_push` 0.2?")},
			test.file:        {Data: []byte(test.content)},
		}
		if got := strings.Join(linkProblems(t, files), "\n"); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

var (
	// mentionedPage matches the path of a page or a picture in any text, unless it's part of a URL or of another directory.
	mentionedPage = regexp.MustCompile(`(?:^|[^\w/.-]|\./)(docs/[\w/.-]+\.(?:md|png|svg)(?:#[\w-]+)?)`)

	// notInAnchors matches the characters that GitHub drops when it turns a heading into an anchor.
	notInAnchors = regexp.MustCompile(`[^\pL\pN_ -]`)
)

// A document is a file with its references to other files.
type document struct {
	links    []string // relative to the file
	mentions []string // relative to the repository
	anchors  []string
}

// A repository has the documents of a source tree, by path. Directories and binary files are empty documents.
type repository map[string]document

func linkProblems(t *testing.T, files fs.FS) []string {
	t.Helper()
	repo, err := readRepository(files)
	if err != nil {
		t.Fatal(err)
	}

	var problems []string
	for name, doc := range repo {
		for base, links := range map[string][]string{name: doc.links, ".": doc.mentions} {
			for _, link := range links {
				if problem := repo.linkProblem(base, link); problem != "" {
					problems = append(problems, fmt.Sprintf("%s: %s: %s", name, link, problem))
				}
			}
		}

		isPage := strings.HasPrefix(name, "docs/") && path.Ext(name) == ".md"
		if isPage && !repo.isIndexed(name) {
			problems = append(problems, name+": add it to docs/README.md")
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}

// readRepository doesn't ask Git for the files, because the tests also run in an unpacked archive.
func readRepository(files fs.FS) (repository, error) {
	repo := repository{}
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && listed(".git bin build dist cells/containerd/bundle/out node/cell/bundle vagrant/.vagrant", name) {
			return fs.SkipDir
		}

		repo[name] = document{}
		hasBrokenExamples := name == "test/docs_test.go"
		if !entry.Type().IsRegular() || hasBrokenExamples {
			return nil
		}

		content, err := fs.ReadFile(files, name)
		if isBinary := bytes.IndexByte(content, 0) >= 0; !isBinary {
			repo[name] = parseDocument(name, content)
		}
		return err
	})
	return repo, err
}

func parseDocument(name string, content []byte) document {
	var doc document
	if bytes.Contains(content, []byte("docs/")) { // much faster than the regular expression
		for _, match := range mentionedPage.FindAllSubmatch(content, -1) {
			doc.mentions = append(doc.mentions, string(match[1]))
		}
	}
	if path.Ext(name) != ".md" {
		return doc
	}

	root := parser.New(parser.WithExtensions(extension.NewTableParser())).Parse(content)
	for _, node := range descendants(root) {
		switch node := node.(type) {
		case *ast.Link:
			doc.links = append(doc.links, node.Destination.Value(content))
		case *ast.Image:
			doc.links = append(doc.links, node.Destination.Value(content))
		case *ast.Heading:
			doc.addAnchor(node, content)
		}
	}
	return doc
}

func descendants(parent ast.Node) []ast.Node {
	var nodes []ast.Node
	for child := parent.FirstChild(); child != nil; child = child.NextSibling() {
		nodes = append(nodes, child)
		nodes = append(nodes, descendants(child)...)
	}
	return nodes
}

// addAnchor adds the anchor that GitHub gives a heading. Repeated headings are numbered.
func (d *document) addAnchor(heading *ast.Heading, content []byte) {
	var title strings.Builder
	for _, node := range descendants(heading) {
		switch node := node.(type) {
		case *ast.Text:
			title.WriteString(node.Value.Value(content))
		case *ast.CodeSpan:
			title.WriteString(node.Value.Value(content))
		}
	}

	base := strings.ReplaceAll(notInAnchors.ReplaceAllString(strings.ToLower(title.String()), ""), " ", "-")
	anchor := base
	for n := 1; slices.Contains(d.anchors, anchor); n++ {
		anchor = fmt.Sprintf("%s-%d", base, n)
	}
	d.anchors = append(d.anchors, anchor)
}

// linkProblem returns what is wrong with a link in the file base, or "". It doesn't check links to other sites.
func (r repository) linkProblem(base, link string) string {
	target, err := url.Parse(link)
	if err != nil {
		return err.Error()
	}
	if target.IsAbs() {
		return ""
	}

	name := base
	if target.Path != "" {
		name = path.Join(path.Dir(base), target.Path)
	}
	doc, exists := r[name]
	if !exists {
		return "no such file"
	}
	if target.Fragment != "" && !slices.Contains(doc.anchors, target.Fragment) {
		return "no such heading"
	}
	return ""
}

// isIndexed reports whether the main index, or the index of the page's own directory, links to a page.
func (r repository) isIndexed(page string) bool {
	const mainIndex = "docs/README.md"

	dir, file := path.Split(page)
	inMainIndex := slices.Contains(r[mainIndex].links, strings.TrimPrefix(page, "docs/"))
	return page == mainIndex || inMainIndex || slices.Contains(r[dir+"README.md"].links, file)
}
