package sockets

import (
	"net"
	"slices"
	"testing"
)

// The kernel's answer has the same listeners as its tables, also if it comes in several parts.
func TestQueryListeners(t *testing.T) {
	own := map[string]bool{}
	for i := range 300 {
		ln, err := net.Listen("tcp", []string{"127.0.0.1:0", ":0"}[i%2])
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		own[ln.Addr().String()] = true
	}

	ownOf := func(all []Socket, err error) []Socket {
		if err != nil {
			t.Fatal(err)
		}
		all = slices.DeleteFunc(all, func(s Socket) bool { return !own[s.Address.String()] })
		slices.SortFunc(all, func(a, b Socket) int { return a.Address.Compare(b.Address) })
		return all
	}

	var got, want []Socket
	for range 10 { // both may skip a socket while another program closes one
		got = ownOf(queryListeners(Host, TCP))
		want = ownOf(readTables(Host, TCP))
		if len(got) == len(own) && slices.Equal(got, want) {
			return
		}
	}
	t.Errorf("got %v, want %v", got, want)
}
