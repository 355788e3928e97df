package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"lattice/internal/sockets"
)

// startAttachable starts a container whose socket has a path that is too long for an address.
func startAttachable(t *testing.T, input string) (c *container, stdin *os.File) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", 120))
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	c = create(t, filepath.Join(t.TempDir(), "guid"))
	var err error
	if c.attach, err = openAttachPoint(filepath.Join(dir, "socket"), input); err != nil {
		t.Fatal(err)
	}
	if stdin, err = os.Open(procPath(c.input())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stdin.Close() })
	c.start()
	return c, stdin
}

// client returns the pipes of a new client.
func (c *container) client(t *testing.T) (pipes []*os.File) {
	t.Helper()
	conn, err := sockets.DialUnix(c.attach.path)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	rights := make([]byte, unix.CmsgSpace(3*4))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), rights)
	messages, parseErr := unix.ParseSocketControlMessage(rights[:n])
	if err := errors.Join(err, parseErr); err != nil {
		t.Fatal(err)
	}

	fds, _ := unix.ParseUnixRights(&messages[0])
	for _, fd := range fds {
		f := os.NewFile(uintptr(fd), "pipe")
		t.Cleanup(func() { f.Close() })
		pipes = append(pipes, f)
	}
	return pipes
}

func TestSlowClientGetsAllOutput(t *testing.T) {
	c, _ := startAttachable(t, "open")
	gone, slow := c.client(t), c.client(t)
	gone[0].Close()

	want := bytes.Repeat([]byte{0, 0xff, '\r', '\n'}, 50<<10) // more than the client's pipe holds
	if _, err := c.stdout.Write(want); err != nil {
		t.Fatal(err)
	}

	c.end(t) // before the client has read anything
	if got, err := io.ReadAll(slow[0]); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes, %v, want %d", len(got), err, len(want))
	}
}

func TestInputEndsWithTheClientOnlyOnce(t *testing.T) {
	for input, want := range map[string]string{"once": "first ", "open": "first second"} {
		c, stdin := startAttachable(t, input)
		for _, text := range []string{"first ", "second"} {
			if pipes := c.client(t); len(pipes) == 3 {
				_, _ = pipes[2].WriteString(text)
				pipes[2].Close()
			}
		}

		if input == "open" {
			c.end(t)
		} else {
			defer c.end(t)
		}
		if got, err := io.ReadAll(stdin); string(got) != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", input, got, err, want)
		}
	}
}
