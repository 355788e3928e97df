package databases

import (
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

func TestTheWayBackFromTheLastImportIsItsUndo(t *testing.T) {
	const first = "app_before_import_20270101_000000"
	const last = "app_before_import_20270103_000000"
	const other = "crm_before_import_20270102_000000"
	kept := app.KeptByImports("db.shop", map[string]int64{first: 1, last: 1, other: 1})

	var got []string
	for _, k := range withUndo(kept, map[string]string{last: "", other: "crm"}) {
		got = append(got, strings.Join(k.WayBack.Command, " "))
	}
	want := []string{
		"database import db.shop --undo",
		"database import db.shop --undo --database crm",
		"database dump db.shop " + first + ".dump --database " + first,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
