package api_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
)

// fakeDownloads is Programs with one program.
type fakeDownloads struct{ text string }

func (f fakeDownloads) CLIDownload(goos, goarch string) (server.CLIDownload, error) {
	if goos != "plan9" {
		return server.CLIDownload{}, fmt.Errorf("program for %s/%s %w", goos, goarch, app.ErrNotFound)
	}
	sum := sha256.Sum256([]byte(f.text))
	return server.CLIDownload{File: file{strings.NewReader(f.text)}, Size: int64(len(f.text)), SHA256: hex.EncodeToString(sum[:])}, nil
}

type file struct{ *strings.Reader }

func (file) Close() error { return nil }

func TestProgram(t *testing.T) {
	text := strings.Repeat("program ", 100_000)
	b := start(t, &fakeBackend{}, func(cfg *server.Config) { cfg.CLIDownloads = fakeDownloads{text} })
	var got bytes.Buffer
	var size int64
	var sum string
	open := func(n int64, s string) (io.Writer, error) { size, sum = n, s; return &got, nil }
	if err := b.user.DownloadCLI(t.Context(), "plan9", "arm", open); err != nil {
		t.Fatal(err)
	}

	want := sha256.Sum256([]byte(text))
	if got.String() != text || size != int64(len(text)) || sum != hex.EncodeToString(want[:]) {
		t.Errorf("got %d bytes of %d, sum %s", got.Len(), size, sum)
	}
	if err := b.user.DownloadCLI(t.Context(), "linux", "arm", open); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}

	full := errors.New("full")
	if err := b.user.DownloadCLI(t.Context(), "plan9", "arm", func(int64, string) (io.Writer, error) { return nil, full }); err != full {
		t.Errorf("got %v, want what open returned", err)
	}
}

func TestDebugLogs(t *testing.T) {
	back := &fakeBackend{}
	back.status = func(string) (app.Status, error) { return app.Status{}, app.ErrNotFound }
	b := start(t, back,
		withLogs(t, app.LogLine{App: app.DebugLogApp, GUID: "log.x", Seq: 1, Source: "cell-1", Stream: app.Platform, Text: "INFO hello"}))
	var got []string
	err := b.user.DebugLogs(t.Context(), api.LogOptions{Lines: -1}, func(l app.LogLine) error {
		got = append(got, l.Source+" "+l.Text)
		return nil
	})
	if err != nil || len(got) != 1 || got[0] != "cell-1 INFO hello" {
		t.Errorf("got %q, %v", got, err)
	}
	if err := b.user.Logs(t.Context(), app.DebugLogApp, api.LogOptions{}, nil); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("as an app: got %v, want ErrNotFound", err)
	}
}
