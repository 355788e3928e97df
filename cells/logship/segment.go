package logship

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"lattice/app/logcodec"
)

// A segment is one file of a log.
type segment struct {
	first   uint64 // Seq of the first line, or of the first line that a loss notice stands for
	size    int64  // bytes
	modTime time.Time
}

const segmentExt = ".log"

func segmentPath(dir string, first uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", first, segmentExt))
}

// segmentNames returns the segments in dir, oldest first, without size and time.
func segmentNames(dir string) ([]segment, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	var segs []segment
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), segmentExt)
		first, err := strconv.ParseUint(name, 10, 64)
		if ok && err == nil && first > 0 {
			segs = append(segs, segment{first: first})
		}
	}
	return segs, nil
}

// segments returns the segments in dir, oldest first.
func segments(dir string) ([]segment, error) {
	names, err := segmentNames(dir)
	if err != nil {
		return nil, err
	}

	var segs []segment
	for _, s := range names {
		info, err := os.Stat(segmentPath(dir, s.first))
		if errors.Is(err, os.ErrNotExist) {
			continue // just dropped
		}
		if err != nil {
			return nil, err
		}
		segs = append(segs, segment{s.first, info.Size(), info.ModTime()})
	}

	return segs, nil
}

// LastSeq returns the Seq of the last line in a log that is not being written, or 0 if the log is empty.
func LastSeq(dir string) (uint64, error) {
	segs, err := segments(dir)
	if err != nil || len(segs) == 0 {
		return 0, err
	}
	last, _, err := findEnd(dir, segs[len(segs)-1].first)
	return last, err
}

// findEnd finds the last valid line in a segment, and returns the line's Seq (first-1 if there is no line) and end
// offset.
func findEnd(dir string, first uint64) (last uint64, size int64, err error) {
	last = first - 1
	f, err := os.Open(segmentPath(dir, first))
	if err != nil {
		return last, 0, err
	}
	defer f.Close()

	br := bufio.NewReaderSize(f, logcodec.MaxLine+1)
	for {
		line, err := br.ReadSlice('\n')
		if err == io.EOF || errors.Is(err, bufio.ErrBufferFull) {
			return last, size, nil
		}
		if err != nil {
			return last, size, err
		}

		l, err := logcodec.Parse(line)
		if err != nil || l.Seq <= last {
			return last, size, nil
		}

		last = l.Seq
		size = size + int64(len(line))
	}
}
