package e2e

import (
	"bufio"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// site makes a directory with files of all sizes, the largest of them big.
func (h *host) site() (src string, big []byte) {
	src = filepath.Join(h.dir, "site")
	big = make([]byte, 20<<20)
	_, _ = rand.NewChaCha8([32]byte{3}).Read(big)

	for name, content := range map[string][]byte{"index.html": []byte("hi"), "deep/er/big.bin": big, "empty": nil} {
		p := filepath.Join(src, name)
		if err := os.MkdirAll(filepath.Dir(p), 0o755); err != nil {
			h.t.Fatal(err)
		}
		if err := os.WriteFile(p, content, 0o640); err != nil {
			h.t.Fatal(err)
		}
	}

	if link := filepath.Join(src, "link"); !exists(link) {
		if err := os.Symlink("index.html", link); err != nil {
			h.t.Fatal(err)
		}
	}
	return src, big
}

func copyFiles(h *host) {
	src, big := h.site()
	h.ltc("cp", src, "box/1:/tmp")
	h.ltc("cp", src+"/.", "box/1:/home/ann")
	h.ltc("cp", filepath.Join(src, "index.html"), "box/1:other.html")
	if out := h.ltc("exec", "box/1", "--", "sh", "-c",
		"cat /home/ann/link /home/ann/other.html; ls -ln /tmp/site/index.html"); !strings.HasPrefix(out, "hihi-rw-r-----    1 1000     1000 ") {
		h.t.Errorf("in the instance: %s", out)
	}

	back := filepath.Join(h.dir, "back")
	h.ltc("cp", "box/1:/tmp/site", back)
	sum := func(dir string) string {
		var b strings.Builder
		_ = filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
			rel, _ := filepath.Rel(dir, p)
			content, _ := os.ReadFile(p)
			fmt.Fprintln(&b, rel, d, err, sha256.Sum256(content))
			return nil
		})
		return b.String()
	}

	if a, b := sum(src), sum(back); strings.ReplaceAll(a, "site", "back") != strings.ReplaceAll(b, "site", "back") {
		h.t.Errorf("there and back:\n%s\n%s", a, b)
	}

	code, out, _ := h.feed(nil, "cp", "box/1:/tmp/site", "-")
	if code != 0 || len(out) < len(big) {
		h.t.Errorf("as a stream: %d, %d bytes", code, len(out))
	}

	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"cp", "box:/nope", back}, 12, "no such file"},
		{[]string{"cp", src, "box:/etc"}, 12, "permission denied"},
		{[]string{"cp", filepath.Join(src, "nope"), "box:/tmp"}, 12, "no such file"},
		{[]string{"cp", "box:/tmp/site", "/proc/nope/x"}, 12, "no such file"},
		{[]string{"cp", "a", "b"}, 13, "APP:PATH"},
	} {
		if code, _, errs := h.lattice(c.args...); code != c.code || !strings.Contains(errs, c.says) {
			h.t.Errorf("%s: exit code %d, want %d: %s", strings.Join(c.args, " "), code, c.code, errs)
		}
	}
}

// echoServer listens on the host and answers each connection with what it gets,
// and tag first.
func (h *host) echoServer(addr, tag string) {
	h.t.Helper()
	ln := h.listen(addr)
	h.t.Cleanup(func() { ln.Close() })

	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_, _ = io.WriteString(c, tag)
				_, _ = io.Copy(c, c)
			}()
		}
	}()
}

func forwardPorts(h *host) {
	h.echoServer(h.addr+":7100", "outside ")
	cmd := h.command(h.binary, "ssh", "box/0", "-N", "-L", "7001:"+h.addr+":7100", "-L", "127.0.0.1:7002:localhost:7200",
		"-R", "7200:"+h.addr+":7100", "-R", "0:localhost:7100")
	stderr, err := cmd.StderrPipe()
	if err != nil {
		h.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	defer cmd.Process.Kill()

	said := bufio.NewReader(stderr)
	for range 4 {
		line, err := said.ReadString('\n')
		if err != nil || !strings.HasPrefix(line, "Forwarding ") {
			h.t.Fatalf("%q %v", line, err)
		}
	}

	go io.Copy(io.Discard, said)
	var conns sync.WaitGroup
	began := time.Now()
	for i := range 40 { // half of them there and back again by -R
		conns.Go(func() { h.echoThrough(fmt.Sprintf("127.0.0.1:700%d", 1+i%2), i) })
	}
	conns.Wait()
	h.t.Logf("40 connections at once, 256 KiB each there and back, took %v", time.Since(began))
	cmd.Process.Signal(syscall.SIGINT)
	if err := cmd.Wait(); err != nil {
		h.t.Errorf("end of forwarding: %v", err)
	}
	if code, _, errs := h.lattice("ssh", "box/0", "-N", "-L", "7001:localhost"); code != 13 || !strings.Contains(errs, "PORT:HOST:PORT") {
		h.t.Errorf("bad -L: %d %s", code, errs)
	}
}

// echoThrough sends data through a forward and wants it back.
func (h *host) echoThrough(addr string, seed int) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	c, err := h.dial(ctx, "tcp", addr)
	if err != nil {
		h.t.Error(err)
		return
	}
	defer c.Close()

	_ = c.SetDeadline(time.Now().Add(time.Minute))
	data := make([]byte, 256<<10)
	_, _ = rand.NewChaCha8([32]byte{byte(seed)}).Read(data)
	go func() {
		_, _ = c.Write(data)
		_ = c.(*net.TCPConn).CloseWrite()
	}()

	got, err := io.ReadAll(c)
	if want := "outside " + string(data); err != nil || string(got) != want {
		h.t.Errorf("%s: %d bytes, %v, want %d bytes", addr, len(got), err, len(want))
	}
}
