package run

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/internal/backoff"
	"lattice/internal/sockets"
)

func TestProfiles(t *testing.T) {
	socket := filepath.Join(t.TempDir(), ProfileSocket)
	if err := os.WriteFile(socket, nil, 0o666); err != nil { // as a killed process leaves it
		t.Fatal(err)
	}

	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	serving.Go(func() { serveProfiles(ctx, socket, slog.New(slog.DiscardHandler)) })

	dial := func(context.Context, string, string) (net.Conn, error) {
		for {
			conn, err := sockets.DialUnix(socket)
			if err == nil || !backoff.Sleep(ctx, time.Millisecond) {
				return conn, err
			}
		}
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	for path, want := range map[string]string{"goroutine?debug=1": "run.TestProfiles", "heap": "\x1f\x8b", "cmdline": "not found"} {
		resp, err := client.Get("http://node/debug/pprof/" + path)
		if err != nil {
			t.Fatal(err)
		}

		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if !strings.Contains(string(body), want) {
			t.Errorf("%s: got %.100q, want %q in it", path, body, want)
		}
	}

	if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket isn't private: %v, %v", info, err)
	}

	stop()
	serving.Wait()
	if _, err := os.Stat(socket); err == nil {
		t.Error("the socket is still there")
	}
}
