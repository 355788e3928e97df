package sequences

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
)

// A gitContent is a file that a commit only refers to. The service gets it as a config with the same name.
type gitContent struct {
	name, file string
	add        string // commits it

	// Each pair of commands takes the content away and brings it back: from the working tree, and from what a server or a push sends.
	inTree, elsewhere [2]string
}

var gitContents = []gitContent{
	{
		name: "submodule",
		file: "library/note",
		add: `git init -q -b main ../library; echo submodule >../library/note; git -C ../library add note
git -C ../library -c user.name=Ann -c user.email=ann@example.com commit -q -m Note
git -c protocol.file.allow=always submodule add -q ../library library; git commit -q -m Submodule .gitmodules library`,
		inTree:    [2]string{"git submodule deinit -q -f library", "git -c protocol.file.allow=always submodule update -q --init"},
		elsewhere: [2]string{"mv ../library ../library.away", "mv ../library.away ../library"},
	},
	{
		name: "lfs",
		file: "picture.big",
		add: `git lfs install --local; git config lfs.allowincompletepush true; git lfs track '*.big'; echo lfs >picture.big
touch -d yesterday picture.big # or Git would soon read it again, and so bring its object back
git add .gitattributes picture.big; git commit -q -m LFS .gitattributes picture.big`,
		inTree:    [2]string{"git cat-file blob HEAD:picture.big >picture.big", "echo lfs >picture.big"},
		elsewhere: [2]string{"mv .git/lfs/objects ../objects.away", "rm -rf .git/lfs/objects; mv ../objects.away .git/lfs/objects"},
	},
}

// contentsOf returns what a version of the file needs from Git.
func contentsOf(s source) []gitContent {
	return slices.DeleteFunc(slices.Clone(gitContents), func(c gitContent) bool { return !slices.Contains(s.fromGit, c.name) })
}

// useGitContent gives the service a file from a submodule or from Git LFS, or takes it away again. The file stays for the later steps.
// The first attempt lacks the content.
func (r *run) useGitContent(variant string) error {
	name, way, _ := strings.Cut(variant, "-")
	c := gitContents[slices.IndexFunc(gitContents, func(c gitContent) bool { return c.name == name })]
	next := r.source
	if slices.Contains(next.fromGit, name) {
		next.fromGit = slices.DeleteFunc(slices.Clone(next.fromGit), func(other string) bool { return other == name })
		return r.deploy(way, next)
	}

	if err := r.recover(); err != nil {
		return err
	}
	next.fromGit = append(slices.Clone(next.fromGit), name)
	must(r.t, r.sh("if [ ! -e %s ]; then\n%s\nfi", c.file, c.add))

	hiding := c.elsewhere
	if way == "deploy" {
		hiding = c.inTree
	}
	before := r.configuration()
	must(r.t, r.sh("%s", hiding[0]))
	err := r.deploy(way, next)
	must(r.t, r.sh("%s", hiding[1]))
	if !errors.Is(err, errRefused) { // the brain may still have the content from an earlier push, which checkGitContent finds out
		return err
	}

	if err := r.checkUnchanged(before); err != nil {
		return err
	}
	return r.deploy(way, next)
}

// checkGitContent requires that the service has the real content of each such file, whichever release or revision it runs.
func (r *run) checkGitContent() error {
	a := r.status().App
	for _, c := range gitContents {
		if !slices.ContainsFunc(a.ConfigFiles, func(f app.ConfigFile) bool { return f.Path == "/"+c.name }) {
			continue
		}

		var got []byte
		err := r.await("the service's file can be read", func() bool {
			script := fmt.Sprintf("ltc cp %s/0:/%s - | tar -xO", a.Name, c.name)
			got, _ = r.machines[0].Shell("/", script).Output()
			return len(got) > 0
		})
		if err != nil {
			return err
		}
		if string(got) != c.name+"\n" {
			return violated(wrongRelease, "%s has %q in place of the content of %s", a.Name, got, c.file)
		}
	}
	return nil
}
