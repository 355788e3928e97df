package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/internal/backoff"
	"lattice/test/tier"
)

const (
	soakDirs  = 20
	soakFiles = 10 // in each directory
	soakBytes = 192 << 10
)

// writeOld gives a file new content, and the size and mtime that all the others have.
func writeOld(name string) error {
	content := make([]byte, soakBytes)
	copy(content, fmt.Sprint(rand.Uint64()))
	return errors.Join(os.WriteFile(name, content, 0o644), os.Chtimes(name, time.Time{}, time.Unix(1e9, 0)))
}

func changeAtRandom(top string, pages [][]byte) error {
	dir := func() string { return fmt.Sprintf("%s/%d", top, rand.N(soakDirs)) }
	file := func() string { return fmt.Sprintf("%s/%d", dir(), rand.N(soakFiles)) }

	switch n := rand.N(40); {
	case n < 1:
		return unix.Renameat2(unix.AT_FDCWD, dir(), unix.AT_FDCWD, dir(), unix.RENAME_EXCHANGE)
	case n < 3:
		return os.Rename(file(), file())
	case n < 4:
		return os.Remove(file())
	case n < 8:
		return os.Link(file(), file())
	case n < 22:
		return writeOld(file())
	}

	pages[rand.N(1+rand.N(len(pages)))][rand.N(4096)]++ // some are written often, and some come to rest
	return nil
}

// 'make backup-soak' runs this test with 200 backups.
func TestBackupsOfAChangingVolume(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	backups, err := strconv.Atoi(cmp.Or(os.Getenv("BACKUPS"), "3"))
	must(t, err)

	r := newExt4Rig(t, "4G")
	s, dir := r.volume("files", false, ":")
	var pages [][]byte
	for i := range soakDirs {
		must(t, os.Mkdir(fmt.Sprintf("%s/%d", dir, i), 0o755))
		for j := range soakFiles {
			must(t, writeOld(fmt.Sprintf("%s/%d/%d", dir, i, j)))
		}
		mapped := fmt.Sprintf("%s/%d/mapped", dir, i)
		must(t, writeOld(mapped))
		pages = append(pages, mapFile(t, mapped))
	}

	var paused sync.Mutex
	r.onPause = paused.Lock
	r.onResume = paused.Unlock

	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for backoff.Sleep(ctx, rand.N(80*time.Millisecond)) {
			paused.Lock()
			if err := changeAtRandom(dir, pages); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
				t.Error(err)
			}
			paused.Unlock()
		}
	})

	for i := range backups {
		if i%5 == 4 {
			r.dropCaches()
		}
		aside := r.wantExactBackup(&s, dir)
		t.Logf("backup %d: %v, %d KiB copied", i+1, r.steps, aside>>10)
	}
}
