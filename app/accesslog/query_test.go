package accesslog_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"lattice/app/accesslog"
)

func TestHideQueries(t *testing.T) {
	for name, c := range map[string]struct {
		isAccess   bool
		text, want string
	}{
		"no query":        {true, `"GET shop/ HTTP/1.1" 200`, `"GET shop/ HTTP/1.1" 200`},
		"two parameters":  {true, `"GET shop/reset?token=k7&next=/a?b=c HTTP/1.1" 200`, `"GET shop/reset?token=****&next=**** HTTP/1.1" 200`},
		"the referer too": {true, `referer="http://shop/r?t=k7" agent="x"`, `referer="http://shop/r?t=****" agent="x"`},
		"without a path":  {true, `"GET shop?t=k7 HTTP/1.1"`, `"GET shop?t=**** HTTP/1.1"`},
		"only a value":    {true, `/r?k7Qw&&a=`, `/r?****&&****`},
		"padded base64":   {true, `/r?azdRdw==`, `/r?****`},
		"a long name":     {true, "/r?" + strings.Repeat("k", 65) + "=1", `/r?****`},
		"escaped quote":   {true, `"/r?t=k\"7" 200`, `"/r?t=****" 200`},
		"JSON":            {true, `{"target":"/r?a=1\u0026t=k7","code":200}`, `{"target":"/r?a=****\u0026t=****","code":200}`},
		"cut off":         {true, `/r?t=k7\`, `/r?t=****`},
		"an app's own":    {false, `Started GET "/reset?token=k7" for ::1`, `Started GET "/reset?token=****" for ::1`},
		"a question":      {false, `is /tmp full? no`, `is /tmp full? no`},
		"SQL":             {false, `UPDATE t SET a=?,b=? WHERE c IN (?,?)`, `UPDATE t SET a=?,b=? WHERE c IN (?,?)`},
	} {
		if got := string(accesslog.HideQueries([]byte(c.text), c.isAccess)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestNoValueSurvivesInAnyFormat(t *testing.T) {
	const secret = "SECRET"
	random := rand.New(rand.NewPCG(1, 2))
	odd := []string{"", "=", "?", "/", `"`, `\`, "%26", "é", ";", "#"}
	pick := func() string { return odd[random.IntN(len(odd))] }

	for range 2000 {
		target := "/" + url.PathEscape(pick()) + "?"
		for i := range 1 + random.IntN(3) {
			target += fmt.Sprintf("name%d=%s%s%s&", i, pick(), secret, pick())
		}
		encoded, _ := json.Marshal(map[string]any{"target": target, "referer": "http://shop" + target, "code": 200, "took": 1})

		for _, line := range []string{string(encoded), fmt.Sprintf("10.0.0.1 %q 200 5 0.1s to -", "GET shop"+target+" HTTP/1.1")} {
			got := string(accesslog.HideQueries([]byte(line), true))
			before, _ := accesslog.Parse(line)
			after, ok := accesslog.Parse(got)
			if strings.Contains(got, secret) || !strings.Contains(got, "name0=") || !ok || after != before {
				t.Fatalf("%s became %s", line, got)
			}
		}
	}
}

func FuzzHideQueries(f *testing.F) {
	f.Add(`"GET shop/r?a=1&b=\"2 HTTP/1.1" referer="/?x"`, true)
	f.Fuzz(func(t *testing.T, line string, isAccess bool) {
		once := string(accesslog.HideQueries([]byte(line), isAccess))
		head, _, _ := strings.Cut(line, "?")
		if !strings.HasPrefix(once, head) || len(once) > 3*len(line)+4 {
			t.Errorf("%q became %q", line, once)
		}
	})
}
