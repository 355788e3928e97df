package router_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"lattice/app"
	"lattice/router"
)

// Requests to an app whose only instance is being replaced wait for the next one. They don't if
// none is on its way.
func TestRequestsWaitForAnInstance(t *testing.T) {
	s := startInstance(t, "", echo)
	leaving := appStatus("web")
	leaving.Awaited = true
	awaited := router.BuildTable([]app.Status{leaving}, "lab", nil)
	body := strings.Repeat("text ", 20_000)

	for _, next := range []struct {
		table *router.Table
		want  string
	}{
		{tableFor("web", addr(s)), "200 " + body},
		{tableFor("web"), "503 the app at \"web.lab\" has no healthy instance right now\n"},
	} {
		r, client := startRouter(t, awaited)
		const count = 20
		answers := make(chan string, count)
		for i := range count {
			go func() {
				want := []string{body, ""}[i%2]
				res, err := client.Post("http://web.lab/", "text/plain", strings.NewReader(want))
				if err != nil {
					answers <- err.Error()
					return
				}
				defer res.Body.Close()

				got, err := io.ReadAll(res.Body)
				if text := string(got); err == nil && res.StatusCode == http.StatusOK && text == want {
					got = []byte(body)
				}
				answers <- fmt.Sprintf("%d %s", res.StatusCode, got)
			}()
		}

		eventually(t, func() bool { return r.HeldRequests() == count })
		if len(answers) > 0 {
			t.Errorf("a request didn't wait: %.100s", <-answers)
		}

		r.Swap(next.table)
		for range count {
			if got := <-answers; got != next.want {
				t.Errorf("got %.100q, want %.100q", got, next.want)
			}
		}

		if n := r.HeldRequests(); n != 0 {
			t.Errorf("%d requests are still counted", n)
		}
	}
}
