package apps

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"strings"
	"text/tabwriter"
	"text/template"

	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

// templateFlag adds Docker's --format, for writeRows.
func templateFlag(cmd *cobra.Command) *string {
	return cmd.Flags().String("format", "table", "`FORMAT`: table, json, a Go template such as '{{.Name}}', or 'table TEMPLATE'")
}

// templateFuncs are the functions that Docker offers in templates.
var templateFuncs = template.FuncMap{
	"json": func(v any) (string, error) {
		var b strings.Builder
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(false)
		err := enc.Encode(v)
		return strings.TrimSpace(b.String()), err
	},
	"split": strings.Split, "join": strings.Join, "lower": strings.ToLower, "upper": strings.ToUpper,
	"title":    func(s string) string { return strings.ToUpper(s[:min(1, len(s))]) + s[min(1, len(s)):] },
	"truncate": func(s string, n int) string { return s[:max(0, min(n, len(s)))] },
	"pad": func(s string, left, right int) string {
		if s == "" {
			return ""
		}
		return strings.Repeat(" ", max(0, left)) + s + strings.Repeat(" ", max(0, right))
	},
}

// writeRows prints structs as Docker's --format says: "table" with the template columns, "json" with an object on each
// line, a template, or "table TEMPLATE". A column's heading is its field's tag `header`, or else its name in upper case.
func writeRows[T any](st *cmdutil.Streams, format, columns string, rows []T) error {
	text, isTable := strings.CutPrefix(format, "table")
	switch text = strings.TrimLeft(text, " "); {
	case text == "":
		text = columns
		isTable = true
	case format == "json":
		text = "{{json .}}"
	}

	t, err := template.New("--format").Funcs(templateFuncs).Parse(strings.NewReplacer(`\t`, "\t", `\n`, "\n").Replace(text) + "\n")
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitSyntax, err)
	}

	var all bytes.Buffer
	if isTable && t.Execute(&all, headingsOf[T]()) != nil { // such as a range over a column
		all.Reset()
	}

	for _, row := range rows {
		if err := t.Execute(&all, row); err != nil {
			return cmdutil.Fail(cmdutil.ExitSyntax, err)
		}
	}

	w := io.Writer(st.Out)
	flush := func() error { return nil }
	if isTable {
		table := tabwriter.NewWriter(st.Out, 10, 1, 3, ' ', 0)
		w = table
		flush = table.Flush
	}

	for line := range strings.Lines(all.String()) {
		fmt.Fprintln(w, st.Out.Sanitize(strings.TrimSuffix(line, "\n")))
	}
	return flush()
}

// headings stands in for a row when a template prints the first line of a table.
type headings map[string]string

// Label returns the heading of a column with a container's label.
func (headings) Label(name string) string {
	return strings.ToUpper(name[strings.LastIndexByte(name, '.')+1:])
}

var wordBoundary = regexp.MustCompile(`([a-z])([A-Z])`)

func headingsOf[T any]() headings {
	all := headings{}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		all[f.Name] = f.Tag.Get("header")
		if all[f.Name] == "" {
			all[f.Name] = strings.ToUpper(wordBoundary.ReplaceAllString(f.Name, "$1 $2"))
		}
	}
	return all
}
