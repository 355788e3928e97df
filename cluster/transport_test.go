package cluster_test

import (
	"encoding/binary"
	"log/slog"
	"net"
	"strings"
	"testing"

	"lattice/cluster"
)

func TestStrangersAreLimited(t *testing.T) {
	log := &buffer{}
	cfg := cluster.Config{Name: "a", Bind: "127.0.0.1:0", Keys: keys(1), Label: "test", Log: slog.New(slog.NewTextHandler(log, nil))}
	a, err := cluster.New(cfg)
	must(t, err)
	defer a.Close()

	send := func(data []byte) error {
		conn, err := net.Dial("tcp", a.Addr())
		must(t, err)
		defer conn.Close()
		if _, err = conn.Write(data); err == nil {
			conn.Read(make([]byte, 1)) // until the node has dealt with it
		}
		return err
	}

	const (
		label     = 244
		encrypted = 10
		size      = 20 << 20
	)
	huge := binary.BigEndian.AppendUint32([]byte{label, 4, 't', 'e', 's', 't', encrypted}, size)
	if send(append(huge, make([]byte, size)...)) == nil {
		t.Error("the node has read 20 MiB from a stranger")
	}

	for range 100 {
		must(t, send([]byte{label, 1, 'x'}))
	}
	if n := strings.Count(log.String(), "\n"); n == 0 || n > 20 {
		t.Errorf("got %d lines in the log, want a few", n)
	}
	must(t, start(t, cluster.Config{Name: "b"}).ask(a.Addr()))
}
