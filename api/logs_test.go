package api_test

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
)

// A filter is refused, or it's the same after the way to the brain.
func FuzzParseLogFilter(f *testing.F) {
	f.Add("since=2026-12-24T18:00:00.5%2B01:00&grep=a.b&index=1&index=2&source=RTR&stream=stderr&where=a.b>=5&where=c!==")
	f.Add("where=>1")
	f.Fuzz(func(t *testing.T, query string) {
		v, _ := url.ParseQuery(query)
		first, err := api.ParseLogFilter(v)
		if errors.Is(err, app.ErrInvalid) {
			return
		}

		sent := api.LogFilterValues(first)
		again, errAgain := api.ParseLogFilter(sent)
		if got := api.LogFilterValues(again).Encode(); err != nil || (errAgain == nil && got != sent.Encode()) {
			t.Errorf("got %s, want %s; %v", got, sent.Encode(), err)
		}
	})
}

func TestGrepIsLimited(t *testing.T) {
	for expr, want := range map[string]error{
		"":                              nil,
		"a.{0,1000}b":                   nil,
		strings.Repeat("a", 8000):       nil,
		strings.Repeat(".{0,1000}", 20): app.ErrInvalid,
		"(":                             app.ErrInvalid,
	} {
		if _, err := api.ParseLogFilter(url.Values{"grep": {expr}}); !errors.Is(err, want) {
			t.Errorf("%.30q: got %v, want %v", expr, err, want)
		}
	}
}
