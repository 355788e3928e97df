package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// masked stands for a secret of any length.
const masked = "********"

var (
	secretName = regexp.MustCompile(`(?i)pass|secret|token|key|credential|private|auth|salt|signature|cookie|webhook|dsn|.pwd?(_|$)|^pwd?_`)

	// People forget to escape passwords, so one ends at the last @ that isn't in a parameter's value. That may hide too much.
	urlPassword = regexp.MustCompile(`(://[^:/\[\s]*:)(?:[^?]*\?[^=]*|[^/]*\?[^/]*|[^?]+|\d*[^\d/?\s,]\S*)@`)

	// No HTTP client takes this port for the start of a password, so an @ after it belongs to the path.
	webAddress = regexp.MustCompile(`^https?://[\w.-]+:\d+/`)

	// This is a login without a scheme, or with Oracle's.
	bareLogin = regexp.MustCompile(`^(jdbc:oracle:\w+:\w+/|[\w.-]+:)[^/\s]\S*(@(?://)?[\w.-]+:\d+(?:[/:]|$))`)

	// These are a token as a URL's only login, and the login in user:password@tcp(host), as MySQL's Go driver takes it.
	urlToken    = regexp.MustCompile(`(https?://)[^:/?#@\s]+@`)
	dsnPassword = regexp.MustCompile(`^([^:]*:).*(@(?:tcp\(|unix\(|/\w*(?:\?|$)))`)

	scheme     = regexp.MustCompile(`^[\w+.:-]+://`)
	nextInList = regexp.MustCompile(`[,;\s][\w+.:-]+://`)

	// In a connection string with semicolons, a password may contain spaces.
	passwordField = regexp.MustCompile(`(?i)((?:^|;)\s*(?:pwd|password) ?= ?)[^;'"\s][^;]*`)

	// These are in query strings, connection strings and command lines.
	secretParameter = regexp.MustCompile(
		`(?i)((?:pwd|pass|passwd|password|secret|token|key|sig|signature)(?:=| = )|--password )('[^']*'|"[^"]*"|[^&;\s]+)`)
)

func envHandler(w http.ResponseWriter, r *http.Request) {
	var lines []string
	values := map[string]string{}
	for _, kv := range slices.Sorted(slices.Values(os.Environ())) {
		name, value, _ := strings.Cut(kv, "=")
		values[name] = mask(value, secretName.MatchString(name))
		lines = append(lines, name+"="+values[name])
	}

	if asJSON, _ := strconv.ParseBool(r.FormValue("json")); asJSON {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(values)
		return
	}

	setPlainText(w)
	fmt.Fprintln(w, strings.Join(lines, "\n"))
}

// mask hides the secrets in a value. If its name says that it's secret, that is all of it, unless it's a URL with a password.
// An app isn't told which variables are secret, so a secret with an ordinary name and form stays visible.
func mask(value string, secret bool) string {
	var document any
	isJSON := json.Unmarshal([]byte(value), &document) == nil
	isURL := scheme.MatchString(value) && !strings.ContainsAny(value, " \n")
	isLoginURL := isURL && urlPassword.MatchString(value) && !webAddress.MatchString(value)

	switch {
	case secret && value != "" && !isLoginURL:
		return masked
	case isJSON:
		safe := maskJSON(document, false)
		if reflect.DeepEqual(safe, document) {
			return value
		}
		text, _ := json.Marshal(safe) // what was decoded can be encoded
		return string(text)
	}

	value = passwordField.ReplaceAllString(maskLogins(value), "${1}"+masked)
	return secretParameter.ReplaceAllString(value, "${1}"+masked)
}

// maskLogins hides the password of each URL in a list.
func maskLogins(list string) string {
	if next := nextInList.FindStringIndex(list); next != nil {
		end := next[0] + 1
		return maskLogins(list[:end]) + maskLogins(list[end:])
	}

	if address := webAddress.FindString(list); address != "" {
		return address + maskLogins(list[len(address):]) // a parameter may hold another URL
	}
	if urlPassword.MatchString(list) {
		return urlPassword.ReplaceAllString(list, "${1}"+masked+"@")
	}
	if bareLogin.MatchString(list) {
		return bareLogin.ReplaceAllString(list, "${1}"+masked+"${2}")
	}
	list = urlToken.ReplaceAllString(list, "${1}"+masked+"@")
	return dsnPassword.ReplaceAllString(list, "${1}"+masked+"${2}")
}

// maskJSON returns a masked copy of a document. Everything below a secret name is secret, such as the credentials in VCAP_SERVICES.
func maskJSON(document any, secret bool) any {
	switch v := document.(type) {
	case string:
		return mask(v, secret)
	case []any:
		safe := []any{}
		for _, item := range v {
			safe = append(safe, maskJSON(item, secret))
		}
		return safe
	case map[string]any:
		safe := map[string]any{}
		for name, item := range v {
			safe[name] = maskJSON(item, secret || secretName.MatchString(name))
		}
		return safe
	}

	if secret {
		return masked
	}
	return document
}
