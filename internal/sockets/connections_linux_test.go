package sockets

import (
	"net"
	"slices"
	"testing"
	"time"
)

func TestAcceptedKnowsWhoWasLast(t *testing.T) {
	ln, err := net.Listen("tcp", ":0") // with IPv6, its clients have mapped addresses
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	// The host's other connections are listed, too, and those from 127.0.0.1 may have the same client port as ours.
	port := ln.Addr().(*net.TCPAddr).Port
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 250, byte(port>>8), byte(port))}}
	began := time.Now()

	// c and s are a byte from the client or the server, a dot is a pause, and F is more than the client takes.
	for script, want := range map[string]Connection{
		"": {}, "c": {Unanswered: true}, "s": {}, "c.s": {}, "cs": {}, "cscs": {}, "c.s.c": {Unanswered: true},
		"sc": {Unanswered: true}, "csc": {Unanswered: true}, "c.sc": {Unanswered: true}, "c.F": {Sending: true},
	} {
		client, err := dialer.Dial("tcp4", (&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}).String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()

		server, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()

		for _, step := range script {
			switch step {
			case 'c':
				pass(t, client, server)
			case 's':
				pass(t, server, client)
			case '.':
				time.Sleep(60 * time.Millisecond)
			case 'F':
				go server.Write(make([]byte, 64<<20)) // blocks until the connection is closed
				if _, err := client.Read([]byte{0}); err != nil {
					t.Fatal(err)
				}
			}
		}
		defer func() { // all together, after one pause
			all, err := Accepted(Host)
			i := slices.IndexFunc(all, func(c Connection) bool { return c.Client.String() == client.LocalAddr().String() })
			if err != nil || i < 0 {
				t.Fatalf("%q: not among %v, %v", script, all, err)
			}
			if got := all[i]; got.Unanswered != want.Unanswered || got.Sending != want.Sending || got.SinceReceived < tieAge {
				t.Errorf("%q: got %+v, want %+v", script, got, want)
			}
			if got, most := all[i], time.Since(began)+time.Second; max(got.SinceSent, got.SinceReceived) > most {
				t.Errorf("%q: got %+v, but it is less than %v old", script, got, most)
			}
		}()
	}
	time.Sleep(tieAge + 50*time.Millisecond)
}

func pass(t *testing.T, from, to net.Conn) {
	t.Helper()
	if _, err := from.Write([]byte{0}); err != nil {
		t.Fatal(err)
	}
	if _, err := to.Read([]byte{0}); err != nil {
		t.Fatal(err)
	}
}
