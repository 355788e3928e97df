//go:build bundle

package containerd

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"lattice/internal/atomicfile"
)

// builderName is the program that builds Dockerfiles. It runs inside containers
// and is unpacked on first use.
const builderName = "lattice-builder"

// etcdName is the program that only a brain needs, and only in a cluster with several brains.
const etcdName = "lattice-etcd"

// assets contains the compressed programs and their list. Both are created by
// bundle/bundle.mk.
//
//go:embed bundle/out/programs.zst bundle/out/programs.txt
var assets embed.FS

// A program is an entry of the list, in the order of the archive.
type program struct {
	sum  string // SHA-256 in hex
	size int64
	name string
}

// programs returns the list of programs and a version that changes with any of
// them.
func programs() (all []program, version string, err error) {
	list, err := assets.ReadFile("bundle/out/programs.txt")
	if err != nil {
		return nil, "", fmt.Errorf("read the list of bundled programs: %w", err)
	}

	for line := range strings.Lines(string(list)) {
		var p program
		if _, err := fmt.Sscanf(line, "%s %d %s", &p.sum, &p.size, &p.name); err != nil {
			return nil, "", fmt.Errorf("read the list of bundled programs: %q: %w", line, err)
		}
		all = append(all, p)
	}

	sum := sha256.Sum256(list)
	return all, hex.EncodeToString(sum[:8]), nil
}

// Unpack unpacks the bundled programs into a subdirectory of dir and returns the subdirectory's path. Each version has
// a separate directory, so that running containers keep the programs they were started with. Existing files are
// verified and kept; versions that no process uses any more are deleted. lattice-builder is not unpacked, since most
// cells never build images.
func Unpack(dir string) (bin string, err error) {
	return unpackVersion(dir, func(p program) bool { return p.name != builderName && p.name != etcdName })
}

// UnpackNetd unpacks only lattice-netd and returns the program's path.
func UnpackNetd(dir string) (string, error) {
	bin, err := unpackVersion(dir, func(p program) bool { return p.name == netdName })
	return filepath.Join(bin, netdName), err
}

// UnpackEtcd unpacks only lattice-etcd and returns the program's path.
func UnpackEtcd(dir string) (string, error) {
	bin, err := unpackVersion(dir, func(p program) bool { return p.name == etcdName })
	return filepath.Join(bin, etcdName), err
}

// unpackVersion unpacks the wanted programs into the subdirectory of this version, and returns its
// path.
func unpackVersion(dir string, wanted func(program) bool) (bin string, err error) {
	all, version, err := programs()
	if err != nil {
		return "", err
	}

	bin = filepath.Join(dir, version)
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return "", fmt.Errorf("create directory for bundled programs: %w", err)
	}
	if err := unpack(bin, slices.DeleteFunc(slices.Clone(all), func(p program) bool { return !wanted(p) }), all); err != nil {
		return "", err
	}
	return bin, removeUnused(dir, version)
}

// unpackBuilder unpacks lattice-builder into the directory of the other programs.
func (r *Runtime) unpackBuilder() error {
	all, _, err := programs()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(p program) bool { return p.name == builderName })
	if i < 0 {
		return errNoBuilder
	}
	return unpack(r.cfg.Bin, all[i:i+1], all)
}

// unpack writes the wanted programs that are missing from the directory or
// damaged.
func unpack(bin string, wanted, all []program) error {
	missing := map[string]bool{}
	for _, p := range wanted {
		if sum, err := atomicfile.SHA256(filepath.Join(bin, p.name)); err != nil || sum != p.sum {
			missing[p.name] = true
		}
	}

	if len(missing) == 0 {
		return nil
	}

	err := extract(bin, missing, all)
	debug.FreeOSMemory() // the decoder kept everything it had unpacked in memory
	return err
}

// extract writes the missing programs.
func extract(bin string, missing map[string]bool, all []program) error {
	packed, err := assets.Open("bundle/out/programs.zst")
	if err != nil {
		return fmt.Errorf("open the bundled programs: %w", err)
	}
	defer packed.Close()

	d, err := zstd.NewReader(packed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(1<<26))
	if err != nil {
		return fmt.Errorf("open the bundled programs: %w", err)
	}
	defer d.Close()

	for _, p := range all {
		content := io.LimitReader(d, p.size)
		if missing[p.name] {
			err = write(filepath.Join(bin, p.name), p, content)
			delete(missing, p.name)
		} else {
			_, err = io.Copy(io.Discard, content)
		}
		if err != nil {
			return fmt.Errorf("unpack %s: %w", p.name, err)
		}
		if len(missing) == 0 {
			break
		}
	}

	return nil
}

// write replaces the program at path, or leaves the old file in place if it
// fails.
func write(path string, p program, content io.Reader) error {
	return atomicfile.Write(path, 0o755, func(w io.Writer) error {
		sum := sha256.New()
		if _, err := io.Copy(io.MultiWriter(w, sum), content); err != nil {
			return err
		}
		if got := hex.EncodeToString(sum.Sum(nil)); got != p.sum {
			return fmt.Errorf("damaged: the checksum is %s, want %s", got, p.sum)
		}
		return nil
	})
}

// removeUnused deletes the versions in dir that no process uses, except keep.
func removeUnused(dir, keep string) error {
	exes, err := filepath.Glob("/proc/[0-9]*/exe")
	if err != nil {
		return err
	}

	used := map[string]bool{keep: true}
	for _, e := range exes {
		if target, err := os.Readlink(e); err == nil { // otherwise the process has ended
			used[filepath.Base(filepath.Dir(target))] = true
		}
	}

	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("find old bundled programs: %w", err)
	}

	for _, e := range entries {
		if !used[e.Name()] {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return fmt.Errorf("remove old bundled programs: %w", err)
			}
		}
	}
	return nil
}
