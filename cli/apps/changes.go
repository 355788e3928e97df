package apps

import (
	"fmt"
	"strings"

	"lattice/app"
	"lattice/cli/cmdutil"
)

// changesTable returns a table with one change per row.
func changesTable(list []app.Change) *cmdutil.Table {
	var t cmdutil.Table
	for _, c := range list {
		t.Row("", c.What, fmt.Sprintf("%s → %s  [%s]", c.From, c.To, c.Effect))
	}
	return &t
}

// changesText returns all changes in one line.
func changesText(list []app.Change) string {
	texts := make([]string, len(list))
	for i, c := range list {
		texts[i] = c.What + ": " + c.From + " → " + c.To
	}
	return strings.Join(texts, "; ")
}
