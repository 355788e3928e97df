// Package site decides which files of a directory are a static site, and reads the settings that Netlify and Surge would. Start at
// [Prepare]. The package deletes files, so it's only for the copy in the sandbox of a deploy.
package site

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
	"lattice/internal/safefs"
	"lattice/internal/siteserver"
)

// A Site is a directory that is ready to be built with source.StaticSite.
type Site struct {
	Dir   string
	Notes []string // what the user may have expected to be published or used
}

// Prepare reduces the copy of a directory in the checkout at top to the site in it. It fails if it can't tell the site from other files,
// or if the site would have no page. Errors about the user's files are an app.ErrInvalid.
func Prepare(top, dir string) (Site, error) {
	checkout, err := os.OpenRoot(top)
	if err != nil {
		return Site{}, err
	}
	defer checkout.Close()

	chosen, err := filepath.Rel(top, dir)
	if err != nil {
		return Site{}, err
	}
	settings, err := findNetlify(checkout.FS(), filepath.ToSlash(chosen))
	if err != nil {
		return Site{}, invalid(err)
	}

	published := settings.published()
	root, err := checkout.OpenRoot(published)
	if err != nil {
		return Site{}, settings.noPage(fmt.Sprintf("%s publishes %.200q, which isn't a directory that Git has: "+
			"if you have built it, deploy that directory itself", NetlifyFile, published))
	}
	defer root.Close()

	s := Site{Dir: filepath.Join(top, published)}
	rules, err := readRules(root.FS(), settings)
	if err != nil {
		return s, invalid(err)
	}
	choice, err := readChoice(checkout.FS(), top, settings)
	if err != nil {
		return s, invalid(err)
	}
	if _, err := root.Stat("CORS"); err == nil {
		s.Notes = append(s.Notes, "CORS isn't used: set Access-Control-Allow-Origin in _headers")
	}
	if err := s.reduce(root, choice); err != nil {
		return s, err
	}

	if err := writeRules(root, rules); err != nil {
		return s, fmt.Errorf("write the site's rules: %w", err)
	}

	served, err := siteserver.Open(root.FS())
	if err != nil {
		return s, err
	}
	if served.Answer(siteserver.Request{Path: "/"}).Status >= http.StatusBadRequest {
		return s, s.explainNoPage(root, settings)
	}
	if settings.Build.Command != "" && settings.dir == filepath.ToSlash(chosen) {
		s.Notes = append(s.Notes, fmt.Sprintf("the command in %s isn't run, so the files are served as they are", NetlifyFile))
	}
	return s, nil
}

func invalid(err error) error { return app.WithCause(app.Invalid("%v", err), err) }

// explainNoPage returns the error for a site whose start page isn't served. The cause may be a missing submodule, which the build would
// have named.
func (s *Site) explainNoPage(root *os.Root, settings netlify) error {
	if err := root.Remove(siteserver.RulesFile); err != nil { // a submodule only counts as missing while it's empty
		return err
	}
	if _, err := source.OpenForUpload(new(apply.Env), &safefs.Reader{}, s.Dir, source.StaticSite.Apply(app.Build{}), nil); err != nil {
		return err
	}
	return settings.noPage("its index.html is missing, is ignored by .dockerignore or .surgeignore, or is hidden by a redirect")
}

// noPage returns the error for a site that has nothing to show at its address.
func (n netlify) noPage(why string) error {
	if n.Build.Command == "" {
		return app.Invalid("the static site has no page: %s", why)
	}

	return app.Invalid("the static site has no page: %s\nLattice doesn't run the command in %s: run it yourself, or add a Dockerfile",
		why, NetlifyFile)
}

// reduce deletes all that isn't published, so that it's not in the image either.
func (s *Site) reduce(root *os.Root, choice choice) error {
	var private, ofServer, links []string
	err := fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}

		if err := checkOpen(root.FS(), name); err != nil {
			return invalid(err)
		}

		hasKey := func() bool { return entry.Type().IsRegular() && hasPrivateKey(root.FS(), name) }
		switch choice.verdict(name, entry.IsDir(), hasKey) {
		case showsServer:
			ofServer = append(ofServer, name)
			return nil
		case published:
			if entry.Type() == fs.ModeSymlink {
				links = append(links, name)
			}
			return nil
		case looksPrivate:
			private = append(private, name)
		}
		return remove(root, name, entry)
	})
	if err != nil {
		return err
	}

	if len(ofServer) > 0 {
		return app.Invalid("nothing was deployed, because a static site would publish the source of a server or a build: %s\n"+
			"Add a Dockerfile, choose the site's own directory, or list what isn't part of the site in .surgeignore", someNames(ofServer))
	}
	if len(private) > 0 {
		s.Notes = append(s.Notes, fmt.Sprintf("these files aren't published, because they may be private: %s; "+
			"a line such as !%s in .surgeignore publishes one", someNames(private), path.Base(private[0])))
	}
	return s.removeBrokenLinks(root, links)
}

// remove deletes an entry during a walk.
func remove(root *os.Root, name string, entry fs.DirEntry) error {
	if err := root.RemoveAll(name); err != nil || !entry.IsDir() {
		return err
	}
	return fs.SkipDir
}

// removeBrokenLinks deletes the links that resolve to nothing within the site. They couldn't be served, and BuildKit refuses to copy them.
func (s *Site) removeBrokenLinks(root *os.Root, links []string) error {
	broken := slices.DeleteFunc(links, func(name string) bool {
		_, err := root.Stat(name)
		return err == nil
	})
	if len(broken) == 0 {
		return nil
	}

	s.Notes = append(s.Notes, "these links aren't served, because they lead to nothing within the site: "+someNames(broken))
	var errs []error
	for _, name := range broken {
		errs = append(errs, root.Remove(name))
	}
	return errors.Join(errs...)
}

// someNames quotes the first few names, and counts the others.
func someNames(names []string) string {
	const most = 20

	var parts []string
	for _, name := range names[:min(len(names), most)] {
		parts = append(parts, fmt.Sprintf("%.200q", name))
	}
	if len(names) > most {
		parts = append(parts, fmt.Sprintf("and %d more", len(names)-most))
	}
	return strings.Join(parts, ", ")
}

func writeRules(root *os.Root, rules siteserver.Rules) error {
	content, err := json.Marshal(rules)
	if err != nil {
		return err
	}
	return root.WriteFile(siteserver.RulesFile, content, 0o644)
}
