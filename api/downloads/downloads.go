// Package downloads finds the command-line clients that users can download from the brain.
package downloads

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/internal/lazy"
)

// Clients are the running binary and, for other platforms, the files that an administrator put into dir as lattice-OS-ARCH[.exe].
type Clients struct {
	dir string

	mu   sync.Mutex // guards what follows
	sums map[string]fileSum
}

// A fileSum is the cached SHA-256 of a file. It is valid while time and size
// match.
type fileSum struct {
	modTime time.Time
	size    int64
	hex     string
}

// New returns the clients in dir, which needn't exist.
func New(dir string) *Clients {
	return &Clients{dir: dir, sums: map[string]fileSum{}}
}

var platformWord = lazy.Regexp(`^[a-z0-9]{1,20}$`)

// CLIDownload implements server.CLIDownloads.
func (c *Clients) CLIDownload(goos, goarch string) (server.CLIDownload, error) {
	if !platformWord().MatchString(goos) || !platformWord().MatchString(goarch) {
		return server.CLIDownload{}, app.Invalid("%.40q is not a platform: use one like linux/amd64", goos+"/"+goarch)
	}

	path := "/proc/self/exe" // the running binary, even if its file was replaced
	if goos != runtime.GOOS || goarch != runtime.GOARCH {
		path = filepath.Join(c.dir, "lattice-"+goos+"-"+goarch)
		if goos == "windows" {
			path += ".exe"
		}
	}

	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return server.CLIDownload{}, fmt.Errorf("client for %s/%s %w: available are %s; to add it, put it into %s on the brain as %s",
			goos, goarch, app.ErrNotFound, strings.Join(c.available(), ", "), c.dir, filepath.Base(path))
	}
	if err != nil {
		return server.CLIDownload{}, fmt.Errorf("open the client: %w", err)
	}

	info, err := f.Stat()
	if err == nil {
		var sum string
		if sum, err = c.sum(path, f, info); err == nil {
			return server.CLIDownload{File: f, Size: info.Size(), SHA256: sum}, nil
		}
	}
	return server.CLIDownload{}, errors.Join(fmt.Errorf("read the client: %w", err), f.Close())
}

// sum returns the SHA-256 of f and rewinds it.
func (c *Clients) sum(path string, f *os.File, info fs.FileInfo) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if s, ok := c.sums[path]; ok && s.modTime.Equal(info.ModTime()) && s.size == info.Size() {
		return s.hex, nil
	}

	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return "", err
	}

	s := fileSum{info.ModTime(), info.Size(), hex.EncodeToString(h.Sum(nil))}
	c.sums[path] = s
	return s.hex, nil
}

// available returns the platforms that have a client.
func (c *Clients) available() []string {
	all := []string{runtime.GOOS + "/" + runtime.GOARCH}
	files, err := os.ReadDir(c.dir)
	if err != nil {
		return all // the directory is optional
	}

	for _, f := range files {
		rest, ok := strings.CutPrefix(strings.TrimSuffix(f.Name(), ".exe"), "lattice-")
		if goos, goarch, two := strings.Cut(rest, "-"); ok && two {
			all = append(all, goos+"/"+goarch)
		}
	}
	return all
}
