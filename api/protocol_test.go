package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
)

func TestBrainOnlyRefusesClientsThatNameAnOldProtocol(t *testing.T) {
	b := start(t, &fakeBackend{})
	for named, isRefused := range map[string]bool{
		"": false, "junk": false, "-3": false, fmt.Sprint(app.OldestProtocol): false, fmt.Sprint(app.CurrentProtocol + 1): false,
		fmt.Sprint(app.OldestProtocol - 1): true,
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, b.url+api.Ping.Pattern, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set(api.ProtocolHeader, named)
		resp, err := b.user.Transport().RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}

		var body strings.Builder
		if err := resp.Write(&body); err != nil {
			t.Fatal(err)
		}
		gotRefusal := resp.StatusCode == http.StatusConflict && strings.Contains(body.String(), "version 1.2.3: upgrade ltc")
		if gotRefusal != isRefused || api.ProtocolOf(resp.Header) != app.CurrentProtocol {
			t.Errorf("protocol %q: got %s", named, &body)
		}
	}
}
