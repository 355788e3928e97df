package cmdutil

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"lattice/apply/yaml"
)

// A Format is the value of the flag --output.
type Format string

const (
	AsTable Format = "table"
	AsJSON  Format = "json"
	AsYAML  Format = "yaml"
)

// FormatFlag adds the flag --output to cmd.
func FormatFlag(cmd *cobra.Command) *Format {
	f := AsTable
	cmd.Flags().VarP(&f, "output", "o", "output `FORMAT`: table, json or yaml")
	return &f
}

func (f *Format) String() string { return string(*f) }
func (f *Format) Type() string   { return "FORMAT" }

// Set implements pflag.Value.
func (f *Format) Set(s string) error {
	switch v := Format(s); v {
	case AsTable, AsJSON, AsYAML:
		*f = v
		return nil
	}
	return errors.New("must be table, json or yaml")
}

// PrintList prints items in the format of --output, or only their names with --quiet. The message none, if set, is
// printed in place of an empty table.
func PrintList[T any](st *Streams, as Format, items []T, name func(T) string, show func([]T) *Table, none string) error {
	switch {
	case as != AsTable:
		return as.Encode(st.Out, append([]T{}, items...))
	case st.Quiet:
		for _, item := range items {
			fmt.Fprintln(st.Out, name(item))
		}
	case len(items) == 0 && none != "":
		st.Info("%s", none)
	default:
		show(items).Write(st.Out)
	}

	return nil
}

// Encode writes v as JSON or YAML, with the field names of the API.
func (f Format) Encode(w io.Writer, v any) error {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("encode as %s: %w", f, err)
	}

	b := buf.Bytes()
	if f == AsYAML {
		var err error
		if b, err = yaml.FromJSON(b); err != nil {
			return fmt.Errorf("encode as %s: %w", f, err)
		}
	}

	_, err := w.Write(b)
	return err
}

// StreamPrinter returns a function that prints the items of a stream: as lines of JSON, as YAML documents, or as lines of text.
func StreamPrinter[T any](w io.Writer, f Format, text func(T) string) func(T) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return func(item T) error {
		switch f {
		case AsJSON:
			return enc.Encode(item)
		case AsYAML:
			io.WriteString(w, "---\n")
			return f.Encode(w, item)
		}
		_, err := io.WriteString(w, text(item)+"\n")
		return err
	}
}
