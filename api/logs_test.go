package api_test

import (
	"errors"
	"net/url"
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
		if got := api.LogFilterValues(again).Encode(); err != nil || errAgain == nil && got != sent.Encode() {
			t.Errorf("got %s, want %s; %v", got, sent.Encode(), err)
		}
	})
}
