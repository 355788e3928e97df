package web

import (
	"compress/gzip"
	"io"
	"net/http/httptest"
	"testing"
)

func TestCompression(t *testing.T) {
	h := Handler()
	get := func(encoding string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		r := httptest.NewRequest("GET", "/", nil)
		r.Header.Set("Accept-Encoding", encoding)
		h.ServeHTTP(w, r)
		return w
	}

	want := get("").Body.String()
	small := get("gzip")
	z, err := gzip.NewReader(small.Body)
	if err != nil || small.Header().Get("Content-Encoding") != "gzip" {
		t.Fatalf("got %v, %v", small.Header(), err)
	}
	if got, err := io.ReadAll(z); err != nil || string(got) != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}
