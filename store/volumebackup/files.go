package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"path"
	"time"
)

// files is a place for files. Names are relative, with slashes. A missing file is an fs.ErrNotExist.
type files interface {
	// put writes or replaces a file atomically and durably. size is -1 if unknown.
	put(ctx context.Context, name string, r io.Reader, size int64) error

	// open returns up to length bytes from offset, and how many that is. A length of 0 means the rest.
	open(ctx context.Context, name string, offset, length int64) (io.ReadCloser, int64, error)

	size(ctx context.Context, name string) (int64, error)
	remove(ctx context.Context, name string) error

	// list returns the files and directories in dir, or with deep the files at any depth. A missing directory is empty.
	list(ctx context.Context, dir string, deep bool) ([]entry, error)
}

type entry struct {
	name string // relative to the directory that was listed
	size int64  // bytes
}

// listWith implements files.list for places with real directories.
func listWith(readDir func(string) ([]fs.FileInfo, error), dir string, deep bool) (all []entry, err error) {
	infos, err := readDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	for _, info := range infos {
		if !deep || !info.IsDir() {
			all = append(all, entry{info.Name(), info.Size()})
			continue
		}

		below, err := listWith(readDir, path.Join(dir, info.Name()), deep)
		if err != nil {
			return nil, err
		}

		for _, e := range below {
			all = append(all, entry{path.Join(info.Name(), e.name), e.size})
		}
	}

	return all, err
}

// A seekable is an open file.
type seekable interface {
	io.ReadSeekCloser
	Stat() (fs.FileInfo, error)
}

// section implements files.open for an open file, and closes f on failure.
func section(f seekable, offset, length int64) (io.ReadCloser, int64, error) {
	info, err := f.Stat()
	if err != nil {
		f.Close()
		return nil, 0, err
	}
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		f.Close()
		return nil, 0, err
	}

	n := max(0, info.Size()-offset)
	if length > 0 {
		n = min(n, length)
	}
	return readCloser{io.LimitReader(f, n), f.Close}, n, nil
}

type readCloser struct {
	io.Reader
	close func() error
}

func (r readCloser) Close() error { return r.close() }

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{Timeout: 20 * time.Second, Control: limitUnsent}).DialContext(ctx, network, address)
}

// errStalled means that a server has neither taken nor sent any data for a while.
var errStalled = errors.New("the server has stalled")

// watched makes the calls of files on a server fail with errStalled after limit without progress. Slow calls may take
// any time.
type watched struct {
	files files
	limit time.Duration
}

// A watchdog cancels the context of one call.
type watchdog struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
	limit  time.Duration
}

type watchdogKey struct{}

func (f watched) watch(ctx context.Context) *watchdog {
	w := &watchdog{limit: f.limit}
	w.ctx, w.cancel = context.WithCancelCause(context.WithValue(ctx, watchdogKey{}, w))
	w.timer = time.AfterFunc(f.limit, func() { w.cancel(fmt.Errorf("%w: nothing was transferred for %v", errStalled, f.limit)) })
	return w
}

// progress tells the watchdog of ctx, if any, that the server has answered.
func progress(ctx context.Context) {
	if w, ok := ctx.Value(watchdogKey{}).(*watchdog); ok {
		w.timer.Reset(w.limit)
	}
}

// explain returns err, or the reason why the call was canceled.
func (w *watchdog) explain(err error) error {
	if err != nil && err != io.EOF && w.ctx.Err() != nil {
		return context.Cause(w.ctx)
	}
	return err
}

// end is explain for the result of the call.
func (w *watchdog) end(err error) error {
	err = w.explain(err)
	w.timer.Stop()
	w.cancel(nil)
	return err
}

type readFunc func([]byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

func (f watched) put(ctx context.Context, name string, r io.Reader, size int64) error {
	w := f.watch(ctx)
	return w.end(f.files.put(w.ctx, name, readFunc(func(p []byte) (int, error) {
		w.timer.Stop() // waiting for the sender isn't the server's fault
		defer w.timer.Reset(f.limit)
		return r.Read(p)
	}), size))
}

func (f watched) open(ctx context.Context, name string, offset, length int64) (io.ReadCloser, int64, error) {
	w := f.watch(ctx)
	r, n, err := f.files.open(w.ctx, name, offset, length)
	if err != nil {
		return nil, 0, w.end(err)
	}

	w.timer.Stop()
	return readCloser{readFunc(func(p []byte) (int, error) {
		w.timer.Reset(f.limit)
		defer w.timer.Stop()
		n, err := r.Read(p)
		return n, w.explain(err)
	}), func() error {
		w.timer.Reset(f.limit)
		return w.end(r.Close())
	}}, n, nil
}

func (f watched) size(ctx context.Context, name string) (int64, error) {
	w := f.watch(ctx)
	n, err := f.files.size(w.ctx, name)
	return n, w.end(err)
}

func (f watched) remove(ctx context.Context, name string) error {
	w := f.watch(ctx)
	return w.end(f.files.remove(w.ctx, name))
}

func (f watched) list(ctx context.Context, dir string, deep bool) ([]entry, error) {
	w := f.watch(ctx)
	all, err := f.files.list(w.ctx, dir, deep)
	return all, w.end(err)
}
