// Package boltcheck checks a bbolt database for damage before use. bbolt trusts the file: given a bad page it panics,
// reads unmapped memory, or does either in a separate goroutine, where nothing can recover.
package boltcheck

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
)

// ErrDamaged is returned for a file that is empty, truncated, or not a consistent database.
var ErrDamaged = errors.New("damaged")

// maxDepth is more than any program nests its buckets. A bucket that contains itself gets there.
const maxDepth = 100

// File checks the structure of the database at path, without changing the file. A missing file is not an error. If
// another process has the database open for writing, File waits for up to wait, and returns bbolt's ErrTimeout. Errors
// never quote the content.
func File(path string, wait time.Duration) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Size() == 0: // bbolt would make a new database of it
		return fmt.Errorf("%s is %w (it is empty)", path, ErrDamaged)
	}

	err = check(path, info.Size(), wait)
	if _, system := errors.AsType[syscall.Errno](err); err == nil || system || errors.Is(err, bbolterrors.ErrTimeout) {
		return err
	}
	return fmt.Errorf("%s is %w (%w)", path, ErrDamaged, err)
}

func check(path string, size int64, wait time.Duration) error {
	// bbolt's own check starts goroutines, so it only gets pages that we have been able to read.
	err := view(path, bbolt.Options{Timeout: wait}, func(tx *bbolt.Tx) error {
		if tx.Size() > size {
			return errors.New("its end is missing")
		}
		return readBucket(tx.Cursor().Bucket(), 0)
	})
	if err != nil {
		return err
	}
	return view(path, bbolt.Options{Timeout: wait, PreLoadFreelist: true}, checkPages)
}

// View reads a database that hasn't been checked. It waits for a writer to close the file, and turns damage into an error.
func View(path string, wait time.Duration, f func(*bbolt.Tx) error) error {
	return view(path, bbolt.Options{Timeout: wait}, f)
}

// view opens the database for reading and calls f. It turns panics and memory faults into an error.
func view(path string, options bbolt.Options, f func(*bbolt.Tx) error) (err error) {
	var file *os.File
	options.ReadOnly = true
	options.OpenFile = func(name string, flag int, mode fs.FileMode) (_ *os.File, err error) {
		file, err = os.OpenFile(name, flag, mode)
		return file, err
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			err = errors.New("a page can't be read")
			_ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN) // if Open has panicked, the file is still locked
			file.Close()
		}
	}()

	db, err := bbolt.Open(path, 0, &options)
	if err != nil {
		return err
	}
	defer db.Close()

	// bbolt leaves a reader's lock to the closing of the file, but a child process has that open from its fork until its exec.
	defer syscall.Flock(int(file.Fd()), syscall.LOCK_UN)
	return db.View(f)
}

// readBucket visits all keys and values below b, both in order and by searching for them.
func readBucket(b *bbolt.Bucket, depth int) error {
	if depth > maxDepth {
		return errors.New("its buckets form a loop")
	}

	var last []byte
	all, search := b.Cursor(), b.Cursor()
	for k, v := all.First(); k != nil; k, v = all.Next() {
		if found, _ := search.Seek(k); bytes.Compare(last, k) >= 0 || !bytes.Equal(found, k) {
			return errors.New("its keys are out of order")
		}

		last = k
		if len(v) > int(b.Tx().Size()) {
			return errors.New("a value is larger than the file")
		}

		_ = bytes.Count(v, []byte{0}) // faults if it reaches beyond the file
		if child := b.Bucket(k); child != nil {
			if err := readBucket(child, depth+1); err != nil {
				return err
			}
		}
	}

	return nil
}

// checkPages returns an error unless every page is either used once or free.
func checkPages(tx *bbolt.Tx) (err error) {
	for range tx.Check() {
		err = errors.New("its pages are inconsistent")
	}
	return err
}
