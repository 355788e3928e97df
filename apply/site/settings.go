package site

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"lattice/internal/lazy"
	"lattice/internal/safefs"
	"lattice/internal/siteserver"
	"lattice/internal/usertext"
	"lattice/internal/usertoml"
)

// NetlifyFile has the settings of a site, beside or above its files.
const NetlifyFile = "netlify.toml"

// Limits of a site's settings.
const (
	MaxFileBytes = 1 << 20 // of each file
	MaxRules     = 20_000  // redirects and headers together
)

// netlify has the parts of a NetlifyFile that matter for serving.
type netlify struct {
	dir string // that has the file, or would have it, from the top of the checkout

	Build struct {
		Base, Publish, Command, Functions string
	}
	Functions struct{ Directory string }
	Redirects []redirect
	Headers   []headerRule
}

// readText returns the text of a file, or "" if there is none.
func readText(files fs.FS, name string) (string, error) {
	f, err := files.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer f.Close()

	content, err := safefs.ReadAll(name, f, MaxFileBytes)
	if err != nil {
		return "", err
	}
	return usertext.Decode(name, content)
}

// findNetlify returns the settings for the chosen directory: its own file, or else a parent directory's file that publishes it.
func findNetlify(checkout fs.FS, chosen string) (netlify, error) {
	_, missing := fs.Stat(checkout, path.Join(chosen, NetlifyFile))
	for dir := chosen; missing != nil && dir != "."; {
		dir = path.Dir(dir)
		if n, err := readNetlify(checkout, dir); err != nil || n.published() == chosen {
			return n, err
		}
	}
	return readNetlify(checkout, chosen)
}

func readNetlify(checkout fs.FS, dir string) (n netlify, _ error) {
	n.dir = dir
	name := path.Join(dir, NetlifyFile)
	text, err := readText(checkout, name)
	if err != nil {
		return n, err
	}
	err = usertoml.Unmarshal(name, text, &n)
	return n, err
}

// inCheckout returns a path from the file as one from the top of the checkout.
func (n netlify) inCheckout(name string) string { return path.Join(n.dir, n.Build.Base, name) }

func (n netlify) published() string { return n.inCheckout(n.Build.Publish) }

// loginRule matches the lines of an .htaccess file that ask for a login.
var loginRule = lazy.Regexp(`(?im)^[ \t]*require[ \t]+(valid-user|user|group)\b`)

// checkOpen returns an ErrRestricted if Surge or Apache would ask for a login because of a file in a published directory.
func checkOpen(files fs.FS, name string) error {
	if name == "AUTH" {
		return fmt.Errorf("%s: %w", name, ErrRestricted)
	}
	if path.Base(name) != ".htaccess" {
		return nil
	}

	// Only ASCII matters here, and such files often have comments in old encodings.
	f, err := files.Open(name)
	if err != nil {
		return nil // a link to nothing
	}
	defer f.Close()
	content, err := safefs.ReadAll(name, f, MaxFileBytes)
	if loginRule().Match(content) {
		return fmt.Errorf("%s: %w", name, ErrRestricted)
	}
	return err
}

// readRules returns the rules of a published directory, followed by those of n.
func readRules(files fs.FS, n netlify) (rules siteserver.Rules, _ error) {
	texts := map[string]string{}
	for _, name := range []string{"_redirects", "ROUTER", "_headers"} {
		text, err := readText(files, name)
		if err != nil {
			return rules, err
		}
		texts[name] = text
	}

	ofNetlify, netlifyErr := parseRedirects("_redirects", texts["_redirects"], netlifyLine)
	ofSurge, surgeErr := parseRedirects("ROUTER", texts["ROUTER"], surgeLine)
	headers, headersErr := parseHeaders("_headers", texts["_headers"])
	if err := errors.Join(netlifyErr, surgeErr, headersErr); err != nil {
		return rules, err
	}
	rules = siteserver.Rules{Redirects: append(ofNetlify, ofSurge...), Headers: headers}

	for i, r := range n.Redirects {
		rule, err := r.translate()
		if err != nil {
			return rules, fmt.Errorf("%s, redirect %d: %w", NetlifyFile, i+1, err)
		}
		rules.Redirects = append(rules.Redirects, rule)
	}
	for i, h := range n.Headers {
		rule, err := h.translate()
		if err != nil {
			return rules, fmt.Errorf("%s, headers %d: %w", NetlifyFile, i+1, err)
		}
		rules.Headers = append(rules.Headers, rule)
	}

	if count := len(rules.Redirects) + len(rules.Headers); count > MaxRules {
		return rules, fmt.Errorf("the site has %d redirects and rules for headers, and the limit is %d: combine them with *", count, MaxRules)
	}
	return rules, nil
}
