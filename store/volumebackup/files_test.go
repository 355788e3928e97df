package volumebackup

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"lattice/app"
	"lattice/internal/table"
	"lattice/test/tier"
)

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func random(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.Read(data)
	return data
}

func writeFile(t testing.TB, name string, data []byte) string {
	must(0, os.WriteFile(name, data, 0o600))(t)
	return name
}

// serve calls handle for each connection to the address that it returns.
func serve(t *testing.T, handle func(net.Conn)) string {
	ln := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { ln.Close() })
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			go func() { <-t.Context().Done(); c.Close() }()
			go handle(c)
		}
	}()
	return ln.Addr().String()
}

// A line connects to a server.
type line struct {
	delay atomic.Int64 // for every 16 KiB
	left  atomic.Int64 // bytes until it stalls
}

func (l *line) to(t *testing.T, address string) string {
	l.left.Store(1 << 60)
	pass := func(to, from net.Conn) {
		defer to.Close()
		for buf := make([]byte, 16<<10); ; {
			n, err := from.Read(buf)
			for l.left.Add(-int64(n)) < 0 && t.Context().Err() == nil {
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(time.Duration(l.delay.Load()) * time.Duration(n) / 16384)
			if _, failed := to.Write(buf[:n]); err != nil || failed != nil {
				return
			}
		}
	}

	return serve(t, func(c net.Conn) {
		_ = c.(*net.TCPConn).SetReadBuffer(64 << 10)
		if server, err := net.Dial("tcp", address); err == nil {
			go pass(c, server)
			pass(server, c)
		}
	})
}

// newSFTP serves OpenSSH's SFTP server. Of the two host keys, the client knows the one that it wouldn't choose by itself.
func newSFTP(t *testing.T, l *line) Config {
	_, private, _ := ed25519.GenerateKey(nil)
	key := must(ssh.NewSignerFromKey(private))(t)
	cfg := &ssh.ServerConfig{PublicKeyCallback: func(ssh.ConnMetadata, ssh.PublicKey) (*ssh.Permissions, error) { return nil, nil }}
	cfg.AddHostKey(key)
	cfg.AddHostKey(must(ssh.NewSignerFromKey(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)))(t))

	address := l.to(t, serve(t, func(c net.Conn) {
		_, channels, requests, err := ssh.NewServerConn(c, cfg)
		if err != nil {
			return
		}

		go ssh.DiscardRequests(requests)
		for offer := range channels {
			if ch, requests, err := offer.Accept(); err == nil {
				if r := <-requests; r != nil {
					_ = r.Reply(true, nil)
				}
				cmd := exec.Command("/usr/lib/openssh/sftp-server")
				cmd.Stdin = ch
				cmd.Stdout = ch
				_ = cmd.Run()
				ch.Close()
			}
		}
	}))

	dir := t.TempDir()
	return Config{
		Location:       "sftp://me@" + address + dir + "/new/backups",
		SFTPKey:        writeFile(t, filepath.Join(dir, "key"), pem.EncodeToMemory(must(ssh.MarshalPrivateKey(private, ""))(t))),
		SFTPKnownHosts: writeFile(t, filepath.Join(dir, "hosts"), []byte(knownhosts.Line([]string{address}, key.PublicKey()))),
	}
}

func newDirectory(t *testing.T, _ *line) Config {
	return Config{Location: filepath.Join(t.TempDir(), "backups")}
}

func open(t testing.TB, cfg Config) *Store { return must(Open(cfg, &table.Memory{}))(t) }

var places = map[string]func(*testing.T, *line) Config{"directory": newDirectory, "S3": newS3, "SFTP": newSFTP}

func read(t *testing.T, f files, name string, offset, length int64) ([]byte, error) {
	r, n, err := f.open(t.Context(), name, offset, length)
	if err != nil {
		return nil, err
	}
	defer r.Close()

	data, err := io.ReadAll(r)
	if err == nil && int64(len(data)) != n {
		t.Errorf("%d bytes were announced, and %d read", n, len(data))
	}
	return data, err
}

func TestFilesAreWrittenWholeOrNotAtAll(t *testing.T) {
	tier.Integration(t)
	for name, place := range places {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := open(t, place(t, &line{})).files()
			ctx := t.Context()
			data := random(700_000)
			if all, err := f.list(ctx, "a", true); err != nil || len(all) > 0 {
				t.Fatalf("at first there are %v, %v", all, err)
			}

			must(0, f.put(ctx, "a/b/c", bytes.NewReader(data), 700_000))(t)
			for _, cut := range []io.Reader{iotest.ErrReader(io.ErrUnexpectedEOF), strings.NewReader("")} {
				for _, name := range []string{"a/b/c", "a/cut"} {
					if f.put(ctx, name, io.MultiReader(bytes.NewReader(random(600_000)), cut), 700_000) == nil {
						t.Errorf("a part of %s is enough", name)
					}
				}
			}

			for _, r := range [][3]int64{{0, 0, 700_000}, {5, 10, 15}, {0, 1, 1}, {699_990, 0, 700_000}, {699_990, 99, 700_000}} {
				if got, err := read(t, f, "a/b/c", r[0], r[1]); err != nil || !bytes.Equal(got, data[r[0]:r[2]]) {
					t.Errorf("%v: got %d bytes, %v", r, len(got), err)
				}
			}

			if all := must(f.list(ctx, "a", true))(t); !slices.Equal(all, []entry{{"b/c", 700_000}}) {
				t.Errorf("got %v", all)
			}
			top := slices.DeleteFunc(must(f.list(ctx, "", false))(t), func(e entry) bool { return e.name == formatFile })
			if len(top) != 1 || top[0].name != "a" {
				t.Errorf("at the top: %v", top)
			}

			must(0, f.remove(ctx, "a/b/c"))(t)
			_, err1 := f.size(ctx, "a/b/c")
			if _, err2 := read(t, f, "a/b/c", 0, 0); !errors.Is(err1, fs.ErrNotExist) || !errors.Is(err2, fs.ErrNotExist) {
				t.Errorf("after removing it: %v; %v", err1, err2)
			}
		})
	}
}

func TestSlowServersWorkAndStalledOnesFail(t *testing.T) {
	tier.Integration(t)
	for _, name := range []string{"S3", "SFTP"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var l line
			f := open(t, places[name](t, &l)).at.Load().files.(watched)
			ctx := t.Context()
			data := random(4 << 20)
			put := func() error { return f.put(ctx, "file", bytes.NewReader(data), int64(len(data))) }
			get := func() error { _, err := read(t, f, "file", 0, 0); return err }

			for _, call := range []func() error{put, get} {
				err := errStalled
				// Each transfer takes twice the limit. That doubles if the machine is so busy that it stalls by itself.
				for f.limit = time.Second; errors.Is(err, errStalled) && f.limit < time.Minute; f.limit *= 2 {
					l.delay.Store(int64(2*f.limit) / int64(len(data)>>14))
					err = call()
				}
				must(0, err)(t)
			}

			l.delay.Store(0)
			f.limit = 300 * time.Millisecond
			list := func() error { _, err := f.list(ctx, "", true); return err }
			for i, call := range []func() error{put, get, list} {
				l.left.Store([]int64{1 << 20, 1 << 20, 0}[i])
				if err := call(); !errors.Is(err, errStalled) {
					t.Errorf("call %d: got %v", i, err)
				}
			}

			l.left.Store(1 << 60)
			f.limit = time.Minute
			if got, err := read(t, f, "file", 0, 0); err != nil || !bytes.Equal(got, data) {
				t.Errorf("when it answers again: %d bytes, %v", len(got), err)
			}
		})
	}
}

func TestSFTPChecksTheHostKey(t *testing.T) {
	tier.Integration(t)
	cfg := newSFTP(t, &line{})
	host, _, _ := strings.Cut(string(must(os.ReadFile(cfg.SFTPKnownHosts))(t)), " ")
	other := must(ssh.NewPublicKey(ed25519.PublicKey(random(32))))(t)
	for hosts, want := range map[string]string{"": "ssh-keyscan", host + " " + string(ssh.MarshalAuthorizedKey(other)): "differs"} {
		writeFile(t, cfg.SFTPKnownHosts, []byte(hosts))
		if _, err := open(t, cfg).List(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %q: got %v", hosts, err)
		}
	}

	cfg.SFTPKey += ".missing"
	if all, err := open(t, cfg).List(t.Context()); err == nil {
		t.Errorf("without a key, there are the backups %v", all)
	}
}

func TestInvalidLocations(t *testing.T) {
	for _, location := range []string{"s3://lab", "sftp://host/path", "sftp://me@host", "sftp://me:s3cr3t@host/path"} {
		_, err := Open(Config{Location: location, S3Endpoint: "minio:9000"}, &table.Memory{})
		if !errors.Is(err, app.ErrInvalid) || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%s: got %v", location, err)
		}
	}
}
