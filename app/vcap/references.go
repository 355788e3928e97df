package vcap

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A reference, such as ((lattice:DATABASE_URL)) or ((lattice:DATABASE_URL:HOST)), stands for the URL in a binding's variable, or for a part
// of it. Apps store only the reference, and each container gets the value at its start. So the value follows a change of the password, and
// is the fork's own in a fork.
var reference = regexp.MustCompile(`\(\(lattice:([A-Z0-9_.]+_URL)(?::(HOST|PORT|USER|PASSWORD|NAME))?\)\)`)

// References returns the names under which files can use a binding's variable, with the references that they stand for. The names are the
// variable itself, and the variable followed by _HOST, _PORT, _USER, _PASSWORD and _NAME.
func References(variable string) map[string]string {
	all := map[string]string{variable: "((lattice:" + variable + "))"}
	for _, part := range []string{"HOST", "PORT", "USER", "PASSWORD", "NAME"} {
		all[variable+"_"+part] = "((lattice:" + variable + ":" + part + "))"
	}
	return all
}

// Referenced returns the sorted variables to which texts have references.
func Referenced(texts ...string) (variables []string) {
	for _, text := range texts {
		for _, match := range reference.FindAllStringSubmatch(text, -1) {
			variables = append(variables, match[1])
		}
	}
	slices.Sort(variables)
	return slices.Compact(variables)
}

// Expand returns a copy of texts in which references are replaced by their values from a value of VCAP_SERVICES. The error names a
// variable that no binding has, and never contains a value.
func Expand(texts []string, vcapServices string) ([]string, error) {
	urls := map[string]string{}
	for _, pair := range URLVariables(vcapServices) {
		variable, uri, _ := strings.Cut(pair, "=")
		urls[variable] = uri
	}
	for _, variable := range Referenced(texts...) {
		if urls[variable] == "" {
			return nil, fmt.Errorf("it uses ${%s}, which none of its databases has: bind one with 'ltc database bind APP DATABASE'", variable)
		}
	}

	expanded := slices.Clone(texts)
	for i, text := range texts {
		expanded[i] = reference.ReplaceAllStringFunc(text, func(found string) string {
			match := reference.FindStringSubmatch(found)
			return urlPart(urls[match[1]], match[2])
		})
	}
	return expanded, nil
}

// urlPart returns a part of a URL without its escapes, or the whole URL if part is empty.
func urlPart(uri, part string) string {
	if part == "" {
		return uri
	}
	u, err := url.Parse(uri)
	if err != nil {
		return ""
	}

	password, _ := u.User.Password()
	return map[string]string{
		"HOST":     u.Hostname(),
		"PORT":     u.Port(),
		"USER":     u.User.Username(),
		"PASSWORD": password,
		"NAME":     strings.TrimPrefix(u.Path, "/"),
	}[part]
}
