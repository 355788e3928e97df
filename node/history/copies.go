package history

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"net/http"
	"os"
	"sync"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/node/replica/peer"
)

// Path is where other brains expect a History's ServeHTTP, for POST.
const Path = "/standby/history"

const (
	fetchTimeout   = time.Minute
	catchUpTimeout = 5 * time.Second // the last leader usually doesn't respond
	minRewriteSize = 256 << 10       // bytes that are appended before the file is rewritten, at least
	idleSave       = 30 * time.Minute
)

// An update holds the changes since a measurement. Brains exchange updates, and the file is a list of updates.
type update struct {
	At     time.Time // of the last measurement
	Series map[server.MetricsSubject]*series

	// Final means that the update's points replace existing points, and that any series missing from the update was
	// deleted.
	Final bool
}

// since returns what has changed after a measurement; everything, for the zero time. The caller holds h.mu.
func (h *History) since(t time.Time) update {
	if t.After(h.measuredAt) { // the clock was set back
		t = time.Time{}
	}
	u := update{At: h.measuredAt, Series: make(map[server.MetricsSubject]*series, len(h.series)), Final: h.leading}
	for of, s := range h.series {
		u.Series[of] = s.since(t)
	}
	return u
}

// apply merges an update. onlyNew says that it has nothing from before the last measurement.
func (h *History) apply(u update, onlyNew bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if u.Final {
		h.remove(func(of server.MetricsSubject, _ *series) bool { return u.Series[of] == nil })
	}
	if u.Final || u.At.After(h.measuredAt) {
		h.measuredAt = u.At
	}

	for of, other := range u.Series {
		if have := h.series[of]; !u.Final && have != nil && have.Created.After(other.Created) {
			continue // it's about an earlier app
		}
		if s := h.seriesOf(of, other.Created); s != nil {
			s.merge(h.measuredAt, other, u.Final)
		}
	}
	h.rewrite = h.rewrite || !onlyNew
}

// encode returns u after its length and checksum.
func (u update) encode() []byte {
	b := bytes.NewBuffer(make([]byte, 8))
	_ = gob.NewEncoder(b).Encode(u) // our own types can always be encoded
	data := b.Bytes()
	binary.BigEndian.PutUint32(data, uint32(len(data)-8))
	binary.BigEndian.PutUint32(data[4:], crc32.ChecksumIEEE(data[8:]))
	return data
}

// readUpdate returns the next update and its size in bytes, or io.EOF at the end.
func readUpdate(r io.Reader) (u update, size int64, err error) {
	var head struct{ Length, Checksum uint32 }
	if err := binary.Read(r, binary.BigEndian, &head); err != nil {
		return u, 0, err
	}

	data, err := io.ReadAll(io.LimitReader(r, int64(head.Length)))
	if err != nil {
		return u, 0, err
	}
	if crc32.ChecksumIEEE(data) != head.Checksum || gob.NewDecoder(bytes.NewReader(data)).Decode(&u) != nil {
		return u, 0, errors.New("it is damaged or incomplete")
	}
	return u, 8 + int64(len(data)), nil
}

// fileState describes the file, which has a full update, followed by appended updates.
type fileState struct {
	savedAt     time.Time // the last measurement in it
	first, size int64     // in bytes; 0: nothing can be appended to it
}

// load reads the file up to the first damage.
func (h *History) load() error {
	f, err := os.Open(h.cfg.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()

	var file fileState
	for r := bufio.NewReader(f); ; {
		u, size, err := readUpdate(r)
		if errors.Is(err, io.EOF) {
			h.file = file
			return nil
		} else if err != nil {
			return err
		}

		h.apply(u, true)
		file.savedAt = u.At
		file.size = file.size + size
		if file.first == 0 {
			file.first = size
		}
	}
}

// worthSaving reports whether a crash would lose more than flat lines, or flat lines for as long as idleSave. This
// spares the disk of an idle cluster, which may be an SD card.
func (h *History) worthSaving() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for of, s := range h.series {
		if of.App != "" && !s.idleSince(h.file.savedAt) {
			return true
		}
	}
	return h.rewrite || h.measuredAt.Sub(h.file.savedAt).Abs() >= idleSave
}

// save appends new data to the file, without waiting for the disk. The file is rewritten instead after doubling in
// size, or after a deletion.
func (h *History) save() (err error) {
	h.mu.Lock()
	if !h.rewrite && h.measuredAt.Equal(h.file.savedAt) {
		h.mu.Unlock()
		return nil
	}
	if h.rewrite || h.file.size-h.file.first > max(h.file.first, minRewriteSize) {
		h.file = fileState{}
	}
	u := h.since(h.file.savedAt)
	h.rewrite = false
	u.Final = true
	h.mu.Unlock()

	data := u.encode()
	if h.file.size == 0 {
		h.file.first = int64(len(data))
		err = atomicfile.WriteFile(h.cfg.File, data)
	} else {
		err = appendTo(h.cfg.File, data)
	}
	h.file.savedAt = u.At
	h.file.size = h.file.size + int64(len(data))
	if err != nil {
		h.file = fileState{}
	}
	return err
}

func appendTo(name string, data []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// ServeHTTP sends another brain an update. The request's body is the time of that brain's last measurement.
func (h *History) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var t time.Time
	text, err := io.ReadAll(io.LimitReader(r.Body, 100))
	if err = errors.Join(err, t.UnmarshalText(text)); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	h.mu.Lock()
	u := h.since(t)
	h.mu.Unlock()
	_, _ = w.Write(u.encode()) // the other brain notices if it's incomplete
}

func (h *History) fetch(ctx context.Context, from app.Brain, since time.Time) (update, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, peer.URL(from, Path),
		bytes.NewReader(since.AppendFormat(nil, time.RFC3339Nano)))
	if err != nil {
		return update{}, err
	}

	resp, err := h.cfg.Client.Do(req)
	if err != nil {
		return update{}, err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return update{}, fmt.Errorf("%s responded with %s", from.Name, resp.Status)
	}

	u, _, err := readUpdate(resp.Body)
	return u, err
}

// follow copies new data from the leader, and everything from a new leader.
func (h *History) follow(ctx context.Context, leader app.Brain) error {
	if leader.Name != h.followed {
		h.followed = leader.Name
		h.copiedAt = time.Time{}
	}

	u, err := h.fetch(ctx, leader, h.copiedAt)
	if err != nil {
		return err
	}
	if !u.Final { // it's still catching up
		h.copiedAt = time.Time{}
		return nil
	}

	h.apply(u, !h.copiedAt.IsZero())
	h.copiedAt = u.At
	return nil
}

// catchUp fills the gaps in this brain's history from the others, as it may have been away or be new.
func (h *History) catchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()

	var fetching sync.WaitGroup
	all, _ := h.cfg.Brains()
	for _, b := range all {
		if b.Name == h.cfg.Name {
			continue
		}

		fetching.Go(func() {
			u, err := h.fetch(ctx, b, time.Time{})
			if err != nil {
				h.cfg.Log.Debug("continuing without the charts of a brain", "brain", b.Name, "err", err)
				return
			}
			u.Final = false
			h.apply(u, false)
		})
	}
	fetching.Wait()
}
