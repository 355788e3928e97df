package diskspace_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"lattice/internal/diskspace"
	"lattice/internal/diskspace/disktest"
)

// spare writes a file of 10 MiB for each cost, and lets k delete it. left returns the costs whose files are there.
func spare(t *testing.T, k *diskspace.Keeper, dir string, costs ...diskspace.Cost) (left func() []diskspace.Cost) {
	path := func(c diskspace.Cost) string { return filepath.Join(dir, string(rune('a'+c))) }
	for _, c := range costs {
		if err := os.WriteFile(path(c), make([]byte, 10<<20), 0o600); err != nil {
			t.Fatal(err)
		}
		k.Add(diskspace.Cleaner{Dir: dir, Cost: c, Clean: func(context.Context, func() bool) { os.Remove(path(c)) }})
	}

	return func() []diskspace.Cost {
		return slices.DeleteFunc(slices.Clone(costs), func(c diskspace.Cost) bool { _, err := os.Stat(path(c)); return err != nil })
	}
}

func TestNeedDeletesTheCheapestAndNoMore(t *testing.T) {
	dir := disktest.New(t, 60)
	k := diskspace.NewKeeper(85)
	left := spare(t, k, dir, diskspace.Recent, diskspace.Cache, diskspace.Copy)
	elsewhere := spare(t, k, disktest.New(t, 11), diskspace.Copy)
	disktest.Fill(t, dir, 8<<20)

	for _, tt := range []struct {
		mb   int64
		want error
		left int
	}{{5, nil, 3}, {58, diskspace.ErrFull, 3}, {6, nil, 2}, {25, nil, 1}, {36, diskspace.ErrFull, 0}} {
		err := k.Need(t.Context(), filepath.Join(dir, "not/yet"), tt.mb<<20)
		want := []diskspace.Cost{diskspace.Recent, diskspace.Cache, diskspace.Copy}[:tt.left]
		if !errors.Is(err, tt.want) || !slices.Equal(left(), want) {
			t.Errorf("%d MiB: got %v and %v left, want %v and %v", tt.mb, err, left(), tt.want, want)
		}
	}

	if len(elsewhere()) == 0 {
		t.Error("data on another disk was deleted")
	}
}

func TestCopiesStopAtTheReserve(t *testing.T) {
	dir := disktest.New(t, 40)
	k := diskspace.NewKeeper(85)
	left := spare(t, k, dir, diskspace.Cache)

	f, err := os.Create(filepath.Join(dir, "copy"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	n, err := io.CopyBuffer(struct{ io.Writer }{f}, k.Reader(t.Context(), bytes.NewReader(make([]byte, 40<<20)), dir), make([]byte, 40<<20))
	if !errors.Is(err, diskspace.ErrFull) || n < 37<<20 || n > 38<<20 || len(left()) > 0 {
		t.Errorf("got %v after %d bytes, and %v left", err, n, left())
	}
}

func TestTheReserveIncludesInodes(t *testing.T) {
	dir := disktest.New(t, 40)
	if err := syscall.Mount("", dir, "", syscall.MS_REMOUNT, "nr_inodes=200"); err != nil {
		t.Fatal(err)
	}

	files := 0
	for ; diskspace.NewKeeper(85).Need(t.Context(), dir, 1) == nil; files++ {
		if err := os.WriteFile(filepath.Join(dir, strconv.Itoa(files)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if files < 185 || files > 190 {
		t.Errorf("there was room for %d of 200 files", files)
	}
}

func TestRunKeepsCachesUntilTheReserveIsReached(t *testing.T) {
	dir := disktest.New(t, 100)
	synctest.Test(t, func(t *testing.T) {
		k := diskspace.NewKeeper(80)
		left := spare(t, k, dir, diskspace.Copy, diskspace.Cache)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { k.Run(ctx) })
		defer running.Wait()
		defer stop()

		for _, tt := range []struct {
			freeMB int64
			left   int
		}{{21, 2}, {8, 1}, {6, 1}, {4, 0}} {
			disktest.Fill(t, dir, tt.freeMB<<20)
			time.Sleep(time.Minute + time.Second)
			if len(left()) != tt.left {
				t.Errorf("with %d MiB free, %v are left", tt.freeMB, left())
			}
		}
	})
}
