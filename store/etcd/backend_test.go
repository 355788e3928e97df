package etcd_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync"
	"testing"

	"lattice/internal/table"
	"lattice/store"
	"lattice/test/tier"
)

// backends has a function that prepares each backend. Its result begins a term, after the one before has been closed.
var backends = map[string]func(*testing.T) func() store.Backend{
	"file": func(t *testing.T) func() store.Backend {
		path := filepath.Join(t.TempDir(), "brain.db")
		return func() store.Backend {
			f, err := store.OpenFile(path)
			check(t, err)
			return f
		}
	},
	"etcd": func(t *testing.T) func() store.Backend {
		c := newCluster(t, 3)
		leader := c.brains[0]
		return func() (term store.Backend) { // each time on another brain
			eventually(t, "hand over", func() error { return leader.HandOver(t.Context()) })
			leader, term = c.elect(c.brains...)
			return term
		}
	},
}

// TestBackends holds both backends to the contract of store.Backend.
func TestBackends(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, prepare := range backends {
		t.Run(name, func(t *testing.T) {
			begin := prepare(t)
			for _, test := range []func(*testing.T, store.Backend) table.Batch{prefixes, emptyAndDeleted, concurrentCommits} {
				b := begin()
				wantValues(t, b, "", nil)
				want := test(t, b)
				check(t, b.Confirm(t.Context()))
				check(t, b.Close())
				if b.Commit(batch("late/1", "x")) == nil {
					t.Error("a closed backend has accepted a commit")
				}

				b = begin()
				wantValues(t, b, "", want)
				for key := range want {
					want[key] = nil
				}
				check(t, b.Commit(want))
				check(t, b.Close())
			}
		})
	}
}

// The parts of the suite begin with an empty backend, and return what the next term must find.

func prefixes(t *testing.T, b store.Backend) table.Batch {
	all := batch("app/a", "1", "app/a/b", "2", "app/b", "3", "app/\xff\xff", "4", "app0/a", "5", "app-x/a", "6", "leader/x", "7")
	check(t, b.Commit(all))
	wantValues(t, b, "app/", batch("app/a", "1", "app/a/b", "2", "app/b", "3", "app/\xff\xff", "4"))
	wantValues(t, b, "app/a", batch("app/a", "1", "app/a/b", "2"))
	wantValues(t, b, "none/", nil)
	return all
}

func emptyAndDeleted(t *testing.T, b store.Backend) table.Batch {
	check(t, b.Commit(batch("k/empty", "", "k/gone", "1", "k/gone/not", "2", "k/replaced", "3")))
	check(t, b.Commit(table.Batch{"k/gone": nil, "k/never": nil, "other/never": nil, "k/replaced": {0, 255}}))
	check(t, b.Commit(nil))
	want := batch("k/empty", "", "k/gone/not", "2", "k/replaced", "\x00\xff")
	wantValues(t, b, "k/", want)
	return want
}

func concurrentCommits(t *testing.T, b store.Backend) table.Batch {
	want := table.Batch{}
	var writers sync.WaitGroup
	for w := range 4 {
		pair := func(n int) table.Batch {
			return batch(fmt.Sprintf("w/%d/x", w), fmt.Sprint(n), fmt.Sprintf("w/%d/y", w), fmt.Sprint(n))
		}
		maps.Copy(want, pair(19))
		writers.Go(func() {
			for n := range 20 {
				if err := b.Commit(pair(n)); err != nil {
					t.Error(err)
				}
				all, err := b.Load("w/")
				for other := range 4 {
					if x, y := all[fmt.Sprintf("w/%d/x", other)], all[fmt.Sprintf("w/%d/y", other)]; err != nil || !bytes.Equal(x, y) {
						t.Errorf("half of a commit is visible: %q and %q, %v", x, y, err)
					}
				}
			}
		})
	}
	writers.Wait()
	return want
}

// With the race detector, etcd would need a quiet machine to commit this much within its timeout.
//
//test:norace
func TestLargestBatch(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, prepare := range backends {
		t.Run(name, func(t *testing.T) { largestBatch(t, prepare(t)) })
	}
}

// largestBatch tries again in a new term, because on an overloaded machine a commit of this size can cause an election.
func largestBatch(t *testing.T, begin func() store.Backend) {
	all := table.Batch{}
	for n := range store.MaxWrites {
		key := fmt.Sprintf("big/%05d", n)
		all[key] = bytes.Repeat([]byte{byte(n)}, store.MaxWriteBytes/store.MaxWrites-len(key))
	}

	eventually(t, "commit the largest batch", func() error {
		b := begin()
		defer b.Close()
		return b.Commit(all)
	})

	eventually(t, "load it in the next term", func() error {
		b := begin()
		defer b.Close()
		got, err := b.Load("")
		return errors.Join(err, sameValues(got, all))
	})
}
