// Package buildcontext is used by the programs that build images inside a container. The package receives the build
// order and the build context (the source files) from the brain, and stores the result.
package buildcontext

import (
	"bufio"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

// receiveTimeout limits how long a container waits for its build order.
const receiveTimeout = 10 * time.Minute

// An Owner is the user and group that all source files belong to; zero: root.
type Owner struct{ UID, GID int }

// Receive waits for the build order, unpacks the source files to dir, and
// reports the result to the sender.
func Receive(ctx context.Context, dir string, o Owner) (order app.BuilderConfig, err error) {
	ln, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(app.BuildPort)))
	if err != nil {
		return order, fmt.Errorf("wait for the build context: %w", err)
	}
	defer ln.Close()
	defer context.AfterFunc(ctx, func() { ln.Close() })()

	if err := ln.(*net.TCPListener).SetDeadline(time.Now().Add(receiveTimeout)); err != nil {
		return order, err
	}

	conn, err := ln.Accept()
	if err != nil {
		return order, fmt.Errorf("no build context received: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	order, err = unpack(conn, dir, o)
	answer := "ok"
	if err != nil {
		answer = err.Error()
	}
	_, answered := io.WriteString(conn, answer+"\n")
	return order, errors.Join(err, answered)
}

// maxOrder limits the size of a build order, far above what is needed.
const maxOrder = 16 << 20

func unpack(conn io.Reader, dir string, o Owner) (order app.BuilderConfig, err error) {
	r := bufio.NewReaderSize(conn, 64<<10)
	line, err := io.ReadAll(&lineReader{r: r, left: maxOrder})
	if err != nil {
		return order, fmt.Errorf("read the build order: %w", err)
	}
	if err := json.Unmarshal(line, &order); err != nil {
		return order, fmt.Errorf("read the build order: %w", err)
	}

	printStaging(order.Build, "Downloading app package...")
	root, err := safefs.Make(dir, 0o755)
	if err != nil {
		return order, err
	}
	defer root.Close()

	z, err := gzip.NewReader(r)
	if err != nil {
		return order, fmt.Errorf("the build context is not compressed with gzip: %w", err)
	}

	limit := &limitReader{r: z, left: int64(order.DiskMB) << 20, most: order.DiskMB}
	skipped := func(name, why string) { fmt.Printf("left out %s: %s\n", name, why) }
	if err := tarball.ExtractInto(limit, root, tarball.Options{Skipped: skipped}); err != nil {
		return order, fmt.Errorf("unpack the build context: %w", err)
	}

	printStaging(order.Build, "Downloaded app package ("+human.Size(int64(order.DiskMB)<<20-limit.left)+")")
	return order, chownAll(root, o)
}

// chownAll changes the owner of all files.
func chownAll(root *safefs.Dir, o Owner) error {
	if o == (Owner{}) {
		return nil
	}
	if err := root.Lchown(".", o.UID, o.GID); err != nil {
		return err
	}
	return root.Walk(func(e safefs.Entry) error { return e.Dir.Lchown(e.Name(), o.UID, o.GID) })
}

// A lineReader returns io.EOF at the end of the first line.
type lineReader struct {
	r    *bufio.Reader
	left int
	over bool
}

func (l *lineReader) Read(p []byte) (int, error) {
	if l.over {
		return 0, io.EOF
	}

	n := 0
	for n < len(p) {
		b, err := l.r.ReadByte()
		if err != nil {
			return n, io.ErrUnexpectedEOF
		}

		l.over = b == '\n'
		if l.over {
			break
		}

		l.left--
		if l.left < 0 {
			return n, errors.New("the line is too long")
		}

		p[n] = b
		n++
	}

	return n, nil
}

// limitReader returns an error when there is more data than allowed.
type limitReader struct {
	r    io.Reader
	left int64
	most int // limit in MiB, for the error message
}

func (l *limitReader) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	l.left -= int64(n)
	if l.left < 0 {
		return n, fmt.Errorf("it is larger than %d MiB, the disk limit of the build: increase it with --disk-mb, or exclude files", l.most)
	}
	return n, err
}

// WriteResult saves the result of the build and returns the exit code.
func WriteResult(out app.BuildResult, err error) int {
	code := 0
	if err != nil {
		out.Digest = ""
		out.Error = lastPart(err.Error())
		code = 1
	}

	if err := saveResult(out); err != nil {
		fmt.Fprintln(os.Stderr, "can't save the result of the build:", err)
		return 1
	}
	return code
}

func saveResult(out app.BuildResult) error {
	data, err := json.Marshal(out)
	if err != nil {
		return err
	}
	return os.WriteFile(app.BuildResultFile, data, 0o644)
}

// lastPart shortens text to the maximum size of a result.
func lastPart(text string) string {
	const most = app.MaxResultBytes / 3 // it may grow when encoded as JSON
	if len(text) > most {
		return "… " + text[len(text)-most:]
	}
	return text
}
