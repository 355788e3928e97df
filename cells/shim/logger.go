package main

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells/logship"
)

const (
	readBytes        = 64 << 10
	pipeBytes        = 256 << 10        // how much output may be waiting for the logger
	drainTimeout     = 10 * time.Second // for a pipe to end after the container, which may have passed the pipe on
	noticeRetryDelay = time.Second      // between two attempts to write a drop notice
	maxFinalRetries  = 3                // attempts after the container has ended; containerd may wait only 5 s
)

// A logger copies the output of a container from two pipes to the log. A logger never makes the container wait for a
// full disk, for lattice or for the brain.
type logger struct {
	stdout, stderr pipe
	log            *logship.Writer
	notifier       dropNotifier
	attach         *attachPoint // nil: there are no clients
	draining       sync.WaitGroup
	drained        atomic.Int32 // number of pipes that have ended
}

// A pipe carries one stream. The container writes to w.
type pipe struct{ r, w *os.File }

// openLogger opens the log of a container. uri is
//
//	lattice:///DIR?app=NAME&index=N[&rate=BYTES][&attach=SOCKET[&input=open|once]]
//
// The caller must close the logger.
func openLogger(guid, uri string) (*logger, error) {
	u, err := url.Parse(uri)
	if err != nil || u.Scheme != "lattice" {
		return nil, fmt.Errorf("%q names no log: this shim only works with lattice", uri)
	}

	id := logship.ID{App: u.Query().Get("app"), GUID: guid}
	if id.Index, err = strconv.Atoi(u.Query().Get("index")); err != nil {
		return nil, fmt.Errorf("invalid index in %q: %w", uri, err)
	}

	w, err := logship.Open(u.Path, id, 0)
	if err != nil {
		return nil, err
	}
	if rate, err := strconv.Atoi(u.Query().Get("rate")); err == nil {
		w.LimitRate(rate)
	}

	l := &logger{log: w, notifier: dropNotifier{w: w}}
	if err := errors.Join(l.stdout.open(), l.stderr.open()); err != nil {
		return nil, errors.Join(fmt.Errorf("create a pipe for the output: %w", err), l.close())
	}
	if socket := u.Query().Get("attach"); socket != "" {
		if l.attach, err = openAttachPoint(socket, u.Query().Get("input")); err != nil {
			return nil, errors.Join(err, l.close())
		}
	}
	return l, nil
}

func (p *pipe) open() (err error) {
	if p.r, p.w, err = os.Pipe(); err == nil {
		// Fd also makes w blocking, as programs expect of their output.
		_, _ = unix.FcntlInt(p.w.Fd(), unix.F_SETPIPE_SZ, pipeBytes) // otherwise it stays at 64 KiB
	}
	return err
}

// input returns the container's end of the standard input, or nil if there is no input.
func (l *logger) input() *os.File {
	if l.attach == nil {
		return nil
	}
	return l.attach.stdin.r
}

// start begins to copy. Call start when the container has its ends of the pipes.
func (l *logger) start() {
	l.input().Close() // fails if there is none
	for stream, p := range map[app.Stream]pipe{app.Stdout: l.stdout, app.Stderr: l.stderr} {
		p.w.Close()
		l.draining.Go(func() {
			l.drain(p.r, stream)
			l.drained.Add(1)
		})
	}
}

// done reports whether both pipes have ended.
func (l *logger) done() bool { return l.drained.Load() == 2 }

// drain reads f to the end. Lines that can't be written are held, or else dropped and counted.
func (l *logger) drain(f *os.File, stream app.Stream) {
	lines := l.log.LineWriter(stream, app.SourceApp)
	buf := make([]byte, readBytes)
	index := 0
	if stream == app.Stderr {
		index = 1
	}
	if l.attach != nil {
		defer l.attach.end(index)
	}

	for {
		n, err := f.Read(buf)
		if n > 0 && lines.Add(time.Now(), buf[:n]) != nil {
			l.notifier.schedule()
		}
		if n > 0 && l.attach != nil {
			l.attach.write(index, buf[:n])
		}

		if err != nil {
			if lines.End(time.Now()) != nil {
				l.notifier.schedule()
			}
			if err != io.EOF {
				_ = l.log.Append(time.Now(), app.Platform, app.SourceLog, fmt.Sprintf("further output is lost: %v", err)) // close tries again
			}
			return
		}
	}
}

// close waits for the rest of the output, and closes the log. Without start, the
// output is discarded.
func (l *logger) close() error {
	if l.attach != nil {
		l.attach.close()
	}
	pipes := []pipe{l.stdout, l.stderr}
	for _, p := range pipes {
		_ = p.r.SetReadDeadline(time.Now().Add(drainTimeout)) // fails if it was never opened
	}
	l.draining.Wait()
	for _, p := range pipes {
		p.r.Close()
		p.w.Close()
	}
	return l.notifier.close()
}
