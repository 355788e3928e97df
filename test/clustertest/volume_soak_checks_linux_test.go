package clustertest_test

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
)

// The three invariants of TestVolumeSoak: see ledger.acknowledge, soak.compareSnapshots and soak.findWrites.

// A ledger is what the clients of the soak's apps know.
type ledger struct {
	t    *testing.T
	next atomic.Int64

	mu      sync.Mutex                        // guards what follows
	running map[*clustertest.Process]bool     // also on machines that are cut off
	writers map[string][]*clustertest.Process // of each app, in the order of their first acknowledgements
	lastAt  map[string]time.Time              // of each app's last acknowledgement
	writes  map[string]map[string]bool        // that must be found, by APP/VOLUME
	count   int
	moves   int

	fullDisks []numberRange // the writes that were under way while a disk was full
}

// A numberRange includes both ends.
type numberRange struct{ first, last int64 }

func newLedger(t *testing.T) *ledger {
	return &ledger{
		t: t, running: map[*clustertest.Process]bool{}, writers: map[string][]*clustertest.Process{},
		lastAt: map[string]time.Time{}, writes: map[string]map[string]bool{},
	}
}

// write is the program of the apps. It appends a number to a journal in each volume and syncs that, and then acknowledges it.
// It also replaces a file without syncing it.
func (l *ledger) write(p *clustertest.Process) int {
	l.mu.Lock()
	l.running[p] = true
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.running, p)
	}()

	for {
		select {
		case <-p.Stopped:
			return 0
		case <-time.After(100 * time.Millisecond):
		}

		if p.CutOff() { // no request arrives
			continue
		}

		number := strconv.FormatInt(l.next.Add(1), 10)
		for _, m := range p.Mounts {
			if err := appendRecord(m.Dir, number); err != nil {
				p.Println(err)
				return 1
			}
		}
		l.acknowledge(p, number)
	}
}

func appendRecord(dir, number string) error {
	f, err := os.OpenFile(filepath.Join(dir, "journal"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(number + "\n")
	last := filepath.Join(dir, "last")
	return errors.Join(err, f.Sync(), f.Close(),
		os.WriteFile(last+".new", []byte(strings.Repeat(number, 2000)), 0o600), os.Rename(last+".new", last))
}

// acknowledge records a write, unless the answer can't get out. No other instance of the app may be able to answer
// now, or have answered since this one first did.
func (l *ledger) acknowledge(p *clustertest.Process, number string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if p.CutOff() {
		return
	}
	for other := range l.running {
		if other != p && other.App == p.App && !other.CutOff() && !p.CutOff() {
			l.t.Errorf("VIOLATION: %s and %s both answer for %s", p.Mounts[0].Dir, other.Mounts[0].Dir, p.App)
		}
	}

	switch before := l.writers[p.App]; {
	case !slices.Contains(before, p):
		l.writers[p.App] = append(before, p)
		if len(before) > 0 && before[len(before)-1].Mounts[0].Dir != p.Mounts[0].Dir {
			l.moves++
		}
	case before[len(before)-1] != p:
		l.t.Errorf("VIOLATION: %s answers for %s again, after its successor has", p.Mounts[0].Dir, p.App)
	}

	for _, a := range soakApps {
		for _, name := range a.volumes {
			key := a.name + "/" + name
			if a.name == p.App {
				if l.writes[key] == nil {
					l.writes[key] = map[string]bool{}
				}
				l.writes[key][number] = true
			}
		}
	}

	l.lastAt[p.App] = time.Now()
	l.count++
}

// noteFullDisk records that a disk is about to be full. Call the result once it has room again.
func (l *ledger) noteFullDisk() (ended func()) {
	const inFlight = 10 // the latest writes may not have reached the disk yet
	l.mu.Lock()
	defer l.mu.Unlock()

	i := len(l.fullDisks)
	l.fullDisks = append(l.fullDisks, numberRange{l.next.Load() - inFlight, math.MaxInt64})
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.fullDisks[i].last = l.next.Load()
	}
}

// metFullDisk reports whether a disk was full when a journal got its last number. What wasn't synced can be lost then.
func (l *ledger) metFullDisk(dir string) bool {
	journal, _ := os.ReadFile(filepath.Join(dir, "journal"))
	var last int64
	for number := range strings.FieldsSeq(string(journal)) {
		if n, err := strconv.ParseInt(number, 10, 64); err == nil {
			last = n
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.fullDisks, func(r numberRange) bool { return r.first <= last && last <= r.last })
}

func (l *ledger) writesSince(name string, since time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastAt[name].After(since)
}

func (l *ledger) summary() (failovers, writes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.moves, l.count
}

// findWrites says which acknowledged writes are neither in a volume nor in a stranded snapshot that the brain reports. It
// forgets those that are only stranded, so that the snapshots can be removed.
func (s *soak) findWrites(v app.VolumeStatus) (problem string) {
	l := s.ledger
	key := v.App + "/" + v.Name
	l.mu.Lock()
	missing := maps.Clone(l.writes[key])
	l.mu.Unlock()

	strike := func(dir string) {
		journal, _ := os.ReadFile(filepath.Join(dir, "data", "journal")) // then its writes are missing
		for number := range strings.FieldsSeq(string(journal)) {
			delete(missing, number)
		}
	}

	imageOn := func(cell string) string {
		i := slices.IndexFunc(s.cells, func(n *clustertest.Node) bool { return n.Name == cell })
		return filepath.Join(s.cells[i].DataDir, "cell", "volumes", v.ID+".image")
	}

	strike(filepath.Join(imageOn(v.Cell), "mnt", "live"))
	notLive := maps.Clone(missing)
	for _, stranded := range v.Stranded {
		strike(recordedSnapshots(imageOn(stranded.Cell))[stranded.Name])
	}

	if len(missing) > 0 {
		return fmt.Sprintf("VIOLATION: %s lacks the acknowledged writes %v", key, slices.Sorted(maps.Keys(missing)))
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	maps.DeleteFunc(l.writes[key], func(number string, _ bool) bool { return notLive[number] })
	s.counts["stranded writes"] += len(notLive)
	return ""
}

// recordedSnapshots returns the directories of the snapshots that a cell regards as complete, by name.
func recordedSnapshots(image string) map[string]string {
	var record struct{ Snapshots []struct{ Name, Dir string } }
	data, _ := os.ReadFile(filepath.Join(image, "record.json"))
	_ = json.Unmarshal(data, &record) // there's none while an image is created or deleted
	all := map[string]string{}
	for _, s := range record.Snapshots {
		all[s.Name] = filepath.Join(image, "mnt", "snapshots", s.Dir, s.Name)
	}
	return all
}

// A snapshotSum is the checksum of a snapshot, and where it was first seen.
type snapshotSum struct{ sum, dir string }

// compareSnapshots checks that each snapshot has the same content on all cells and at all times, also after a power cut.
func (s *soak) compareSnapshots() {
	for _, n := range s.cells {
		if _, dead := s.deadDisks.Load(n); dead {
			continue
		}

		images, _ := filepath.Glob(filepath.Join(n.DataDir, "cell", "volumes", "*.image"))
		for _, image := range images {
			for name, dir := range recordedSnapshots(image) {
				_, before := os.Stat(dir)
				sum, err := s.sumFiles(filepath.Join(dir, "data"))
				if _, after := os.Stat(dir); before != nil || after != nil || recordedSnapshots(image)[name] != dir { // unmounted or deleted
					continue
				}

				key := filepath.Base(image) + "/" + name
				switch first, seen := s.sums[key]; {
				case err != nil:
					s.t.Errorf("VIOLATION: the snapshot %s is damaged: %v", dir, err)
				case !seen:
					s.sums[key] = snapshotSum{sum, dir}
				case first.sum != sum:
					s.t.Errorf("VIOLATION: the snapshot %s differs from %s", dir, first.dir)
				case first.dir != dir:
					s.counts["copies compared"]++
				}
			}
		}
	}
}

// sumFiles returns a checksum of the files that appendRecord has written. The one that it replaces is only empty after a full disk.
func (s *soak) sumFiles(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	sum := sha256.New()
	for _, e := range entries {
		data, readErr := os.ReadFile(filepath.Join(dir, e.Name()))
		err = errors.Join(err, readErr)
		if readErr == nil && e.Name() == "last" && len(data) == 0 && !s.ledger.metFullDisk(dir) {
			return "", errors.New("a file that was replaced by renaming is empty")
		}
		fmt.Fprintf(sum, "%q %d %s", e.Name(), len(data), data)
	}
	return string(sum.Sum(nil)), err
}
