package cmdutil

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"lattice/api/client"
)

// isPattern reports whether name contains wildcards.
func isPattern(name string) bool { return strings.ContainsAny(name, "*?[") }

func HasPatterns(names []string) bool { return slices.ContainsFunc(names, isPattern) }

// ExpandPatterns replaces patterns in names with the matching apps, without duplicates. A pattern that matches nothing
// is an error.
func ExpandPatterns(ctx context.Context, b *client.Client, names []string) ([]string, error) {
	if !HasPatterns(names) {
		return names, nil
	}

	apps, err := b.Apps(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the apps: %w", err)
	}

	var found []string
	for _, name := range names {
		if !isPattern(name) {
			found = append(found, name)
			continue
		}

		some := false
		for _, a := range apps {
			ok, err := nameMatches(name, a.App.Name)
			if err != nil {
				return nil, Fail(ExitSyntax, fmt.Errorf("invalid pattern %q: missing ]", name))
			}
			if ok {
				found = append(found, a.App.Name)
				some = true
			}
		}
		if !some {
			return nil, Fail(ExitCommand, fmt.Errorf("no app matches %q", name))
		}
	}

	return unique(found), nil
}

// unique returns list without duplicates.
func unique(list []string) []string {
	var all []string
	for _, s := range list {
		if !slices.Contains(all, s) {
			all = append(all, s)
		}
	}
	return all
}
