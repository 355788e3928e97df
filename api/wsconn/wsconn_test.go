package wsconn_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/coder/websocket"

	"lattice/api/wsconn"
	"lattice/app/sessions"
)

// A cell has written everything to its socket long before a brain with slow storage has read it.
func TestSlowReaderGetsTheEndOfASession(t *testing.T) {
	const size = 512 << 10
	closed := make(chan error, 1)
	cell := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, err := wsconn.Accept(w, r, time.Hour)
		if err == nil {
			_ = sessions.SendStream(c, sessions.ChanStdout, bytes.NewReader(make([]byte, size)))
			_ = sessions.SendEnd(c, sessions.End{})
			err = c.Close()
		}
		closed <- err
	}))
	defer cell.Close()

	conn, _, err := websocket.Dial(t.Context(), cell.URL, nil)
	if err != nil {
		t.Fatal(err)
	}

	brain := wsconn.New(conn, time.Hour)
	defer brain.Abort()

	time.Sleep(6 * time.Second) // longer than the closing handshake waits
	if err := brain.Send(sessions.ChanControl, nil); err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, sessions.ReadStream(brain, sessions.ChanStdout)); err != nil || n != size {
		t.Fatalf("got %d of %d bytes: %v", n, size, err)
	}
	if err := sessions.WaitEnd(brain); err != nil {
		t.Fatal(err)
	}

	_ = brain.Close()
	if err := <-closed; err != nil {
		t.Errorf("the cell's Close: %v", err)
	}
}
