package cmdutil

import (
	"fmt"
	"slices"
	"strings"

	"lattice/app"
)

// routeOptionHelp describes --route-option of create and update.
const routeOptionHelp = "set a route option: `[HOST[/PATH]:]KEY=VALUE`, for all routes if HOST is omitted; an empty VALUE removes it; " +
	"may be repeated; KEY is one of "

// SetRouteOptions applies --route-option flags to the routes of a. If a has the default routes, usual is called to list
// these routes explicitly. same compares two routes.
func SetRouteOptions(a *app.App, texts []string, usual func() []app.Route, same func(a, b app.Route) bool) error {
	if len(texts) == 0 {
		return nil
	}
	if a.NoRoutes {
		return fmt.Errorf("--route-option %s: %s has no routes", shownOption(texts[0]), a.Name)
	}

	if len(a.Routes) == 0 {
		a.Routes = usual()
	}

	for _, text := range texts {
		which, key, value, err := parseRouteOption(text)
		if err != nil {
			return err
		}

		found := false
		for i := range a.Routes {
			if which != nil && !same(a.Routes[i], *which) {
				continue
			}

			found = true
			if a.Routes[i].Options == nil {
				a.Routes[i].Options = &app.RouteOptions{}
			}
			if err := a.Routes[i].Options.Set(key, value); err != nil {
				return err
			}
		}
		if !found {
			return fmt.Errorf("--route-option %s: %s has no such route; it has %s", shownOption(text), a.Name, a.RoutesText())
		}
	}

	return nil
}

// parseRouteOption parses [HOST[/PATH]:]KEY=VALUE. The route is nil if none is named.
// basic-auth accepts @FILE in htpasswd format, and error-page accepts CODE:@FILE.
func parseRouteOption(text string) (which *app.Route, key, value string, err error) {
	key, value, ok := strings.Cut(text, "=")
	if !ok {
		return nil, "", "", fmt.Errorf("--route-option %s: write [HOST[/PATH]:]KEY=VALUE", shownOption(text))
	}

	if route, option, hasRoute := strings.CutLast(key, ":"); hasRoute {
		r, err := app.ParseRoute(route)
		if err != nil {
			return nil, "", "", err
		}
		which = &r
		key = option
	}

	if file, ok := strings.CutPrefix(value, "@"); ok && key == "basic-auth" {
		if value, err = readUsers(file); err != nil {
			return nil, "", "", Fail(ExitFile, err)
		}
	}

	if of, file, ok := strings.Cut(value, ":@"); ok && key == "error-page" {
		page, err := ReadSmallFile(file)
		if err != nil {
			return nil, "", "", Fail(ExitFile, fmt.Errorf("read the error page: %w", err))
		}
		value = of + ":" + page
	}
	return which, key, value, nil
}

// readUsers returns the USER:HASH lines of a file, joined by commas.
func readUsers(file string) (string, error) {
	text, err := ReadSmallFile(file)
	if err != nil {
		return "", fmt.Errorf("read the users: %w", err)
	}
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(l string) bool {
		l = strings.TrimSpace(l)
		return l == "" || l[0] == '#'
	})
	return strings.Join(lines, ","), nil
}

// shownOption returns text without its value, which may be secret.
func shownOption(text string) string {
	key, _, _ := strings.Cut(text, "=")
	return key
}
