package cmdutil

import (
	"fmt"
	"strings"

	"lattice/app"
)

// RoutesText lists the HTTP routes as they are typed.
func RoutesText(a app.App) string {
	switch {
	case a.NoRoutes:
		return "none"
	case len(a.Routes) == 0:
		return "the default"
	}
	texts := make([]string, len(a.Routes))
	for i, r := range a.Routes {
		texts[i] = routeText(r)
	}
	return strings.Join(texts, ", ")
}

// routeText returns r as it is typed.
func routeText(r app.Route) string {
	text := r.Host + r.Path
	if r.Port != 0 {
		text += fmt.Sprintf(":%d", r.Port)
	}
	if options := r.Options.KeyValues(); len(options) > 0 {
		text += " (" + strings.Join(options, ", ") + ")"
	}
	return text
}

// PortRoutesText lists the routes of a protocol as they are typed.
func PortRoutesText(protocol app.Transport, routes []app.PortRoute) string {
	var texts []string
	for _, r := range routes {
		if r.Protocol == protocol {
			texts = append(texts, r.String())
		}
	}
	return OrText(strings.Join(texts, "; "), "none")
}

func OrText(text, empty string) string {
	if text == "" {
		return empty
	}
	return text
}

// Lines lists volumes, secrets and the like as they are typed.
func Lines[T fmt.Stringer](all []T) []string {
	lines := make([]string, len(all))
	for i, item := range all {
		lines[i] = item.String()
	}
	return lines
}
