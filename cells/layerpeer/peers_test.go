package layerpeer_test

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"lattice/cells/layerpeer"
	"lattice/internal/netstack"
)

func TestPeersKnowWhoTheyTalkTo(t *testing.T) {
	ca := newCA(t)
	members := new(sync.Map)
	for _, id := range []string{"a", "B_1", "c"} {
		members.Store(id, nil)
	}

	s := layerpeer.NewServer(&layerStore{}, ca.trust("B_1", members))
	s.Handle("POST /echo", func(w http.ResponseWriter, req *http.Request, cell string) {
		text, _ := io.ReadAll(req.Body)
		_, _ = io.WriteString(w, cell+" says "+string(text))
	})

	srv := httptest.NewUnstartedServer(s)
	srv.Listener = tls.NewListener(srv.Listener, s.TLSConfig())
	srv.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	srv.Start()
	defer srv.Close()

	for _, tt := range []struct{ from, to, path, want string }{
		{"a", "B_1", "/echo", "a says hello"},
		{"a", "B_1", "/other", "cell B_1: 404"},
		{"a", "c", "/echo", "cell B_1 answers at its address"},
		{"a", "gone", "/echo", "can't reach cell gone: it doesn't respond"},
		{"stranger", "B_1", "/echo", "can't reach cell B_1"},
	} {
		peers := layerpeer.NewPeers(netstack.Network{}, ca.trust(tt.from, members), func(cell string) (string, bool) {
			return srv.Listener.Addr().String(), cell != "gone"
		})
		var got []byte
		if resp, err := peers.Do(t.Context(), tt.to, http.MethodPost, tt.path, strings.NewReader("hello")); err != nil {
			got = []byte(err.Error())
		} else {
			got, _ = io.ReadAll(resp.Body)
			resp.Body.Close()
		}
		peers.Close()
		if !strings.Contains(string(got), tt.want) {
			t.Errorf("%s to %s%s: got %q, want %q", tt.from, tt.to, tt.path, got, tt.want)
		}
	}
}
