package cloudfoundry_test

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"lattice/test/tier"
)

// TestConversations repeats what cf 9 sent to a real cluster. In the files, a line with $ is a command,
// one with > a request with its body as JSON, and one with < the status and the fields of the answer
// by which cf decides. @1@ and so on stand for GUIDs, from the first answer that has them,
// and @job@ for the last job.
func TestConversations(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for _, name := range []string{"app", "admin"} {
		t.Run(name, func(t *testing.T) {
			p := newPlatform(t)
			known := map[string]string{"@password@": p.Ready.Token}
			var command, request string
			for line := range strings.Lines(string(try(os.ReadFile("testdata/" + name + ".txt")).or(t))) {
				switch kind, text, _ := strings.Cut(strings.TrimSpace(line), " "); kind {
				case "$":
					command = text
				case ">":
					request = placeholder.ReplaceAllStringFunc(text, func(name string) string { return known[name] })
				case "<":
					p.replay(command, request, text, known)
				}
			}

			if known["@token@"] == "" {
				t.Error("the conversation has no login")
			}
		})
	}
}

var placeholder = regexp.MustCompile(`@\w+@`)

// replay sends a request. Like cf, it repeats one that only reads until the answer is the expected one.
func (p platform) replay(command, request, answer string, known map[string]string) {
	parts := append(strings.SplitN(request, " ", 3), "")
	body := parts[2]
	_ = json.Unmarshal([]byte(body), &body) // a form or YAML; other JSON stays as it is
	wantStatus, fields, _ := strings.Cut(answer, " ")
	var want any
	check(p.t, json.Unmarshal([]byte(cmp.Or(fields, "null")), &want))
	logged := false
	p.Wait(command+": "+request+" gets "+answer, func() bool {
		resp, text := p.do(known["@token@"], parts[0]+" "+parts[1], body)
		status := resp.StatusCode
		if _, job, ok := strings.Cut(resp.Header.Get("Location"), "/v3/jobs/"); ok {
			known["@job@"] = job
		}

		var got any
		_ = json.Unmarshal([]byte(text), &got) // not all answers are JSON
		if found := maps.Clone(known); strconv.Itoa(status) == wantStatus && hasFields(got, want, found) {
			maps.Copy(known, found)
			return true
		}

		if !logged {
			logged = true
			p.t.Logf("%s: %s: got %d %s, want %s", command, request, status, text, answer)
		}
		if parts[0] != http.MethodGet {
			p.t.FailNow()
		}
		return false
	})
}

// hasFields reports whether got has all of want, and adds new placeholders to known.
func hasFields(got, want any, known map[string]string) bool {
	switch want := want.(type) {
	case nil:
		return true
	case map[string]any:
		fields, ok := got.(map[string]any)
		for name, v := range want {
			ok = ok && hasFields(fields[name], v, known)
		}
		return ok
	case []any:
		list, ok := got.([]any)
		return ok && slices.EqualFunc(list, want, func(g, w any) bool { return hasFields(g, w, known) })
	case string:
		if text, _ := got.(string); text != "" && placeholder.MatchString(want) {
			if known[want] == "" || want == "@token@" {
				known[want] = text
			}
			return known[want] == text
		}
	}

	return got == want
}
