package table_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"lattice/app"
	"lattice/internal/table"
	"lattice/store"
	"lattice/store/storetest"
)

func open(t *testing.T, db table.Store, kind string) *table.Table[int] {
	t.Helper()
	rows, err := table.Open[int](db, kind)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestTablesKeepTheirOwnRows(t *testing.T) {
	for _, db := range []table.Store{storetest.Open(t), &table.Memory{}} {
		a := open(t, db, "x/a")
		must(t, a.Put("one", 1), a.Put("with/slash", 2), a.Put("gone", 3), a.Delete("gone", "unknown"),
			open(t, db, "x/ab").Put("one", 4), open(t, db, "xa").Put("one", 5))
		want := map[string]int{"one": 1, "with/slash": 2}
		for _, rows := range []*table.Table[int]{a, open(t, db, "x/a")} {
			if got := maps.Collect(rows.Each); !maps.Equal(got, want) || !maps.Equal(rows.All(), want) {
				t.Errorf("%T: got %v, want %v", db, got, want)
			}
		}
	}
}

func TestAFailedChangeChangesNothing(t *testing.T) {
	db := storetest.Open(t)
	rows := open(t, db, "x")
	must(t, rows.Put("a", 1))
	err := rows.Change(func(changes map[string]*int) error {
		changes["a"] = nil
		return app.ErrConflict
	})

	db.End(errors.New("lost"))
	if refused := rows.Put("a", 2); !errors.Is(err, app.ErrConflict) || !errors.Is(refused, app.ErrNoLeader) {
		t.Errorf("got %v and %v", err, refused)
	}
	if got, _ := rows.Get("a"); got != 1 {
		t.Errorf("got %d, want 1", got)
	}
	if err := rows.Delete("unknown"); err != nil {
		t.Errorf("a change of nothing was written: %v", err)
	}
}

func TestChangesDontOverlap(t *testing.T) {
	rows := open(t, storetest.Open(t), "x")
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			err := rows.Change(func(changes map[string]*int) error {
				n, _ := rows.Get("n")
				changes["n"] = new(n + 1)
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if n, _ := rows.Get("n"); n != 20 {
		t.Errorf("got %d, want 20", n)
	}
}

func TestDamagedRowsStayUntilTheyAreChanged(t *testing.T) {
	db := storetest.Open(t)
	must(t, db.Write(table.Batch{"x/a": []byte("{"), "x/b": []byte(`"text"`), "x/c": {}, "x/good": []byte("1")}))
	rows := open(t, db, "x")
	if got := rows.Damaged(); !slices.Equal(got, []string{"a", "b", "c"}) || len(rows.All()) != 1 {
		t.Errorf("got %v and %v", got, rows.All())
	}

	must(t, rows.Put("a", 1), rows.Delete("b"))
	for _, rows := range []*table.Table[int]{rows, open(t, db, "x")} {
		if got := rows.Damaged(); !slices.Equal(got, []string{"c"}) {
			t.Errorf("got %v, want c", got)
		}
	}
}

func TestWriteInParts(t *testing.T) {
	db := storetest.Open(t)
	rows := table.Batch{}
	for i := range store.MaxWrites + 1 {
		must(t, rows.Put("x", fmt.Sprint(i), i))
	}
	if err := table.WriteInParts(db, rows); err != nil || len(open(t, db, "x").All()) != len(rows) {
		t.Errorf("some rows are missing: %v", err)
	}
}
