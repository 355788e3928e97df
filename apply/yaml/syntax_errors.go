package yaml

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	yaml "go.yaml.in/yaml/v4"

	"lattice/app"
)

// syntaxError returns an error with the line number, but without the content of the file.
func syntaxError(err error, data []byte) error {
	invalid, ok := errors.AsType[*yaml.LoadError](err)
	if !ok || invalid.Mark.Line == 0 {
		return app.Invalid("invalid YAML or JSON")
	}

	line := lineOf(invalid)
	isAtEnd := line > bytes.Count(bytes.TrimSuffix(data, []byte("\n")), []byte("\n"))+1
	if isAtEnd && invalid.ContextMark.Line > 0 { // a bracket is missing
		line = invalid.ContextMark.Line
	}
	return app.Invalid("line %d: invalid YAML or JSON: check the indentation and quotes", line)
}

// lineOf returns the line that the user has to correct. A missing quote or colon is only noticed later, so that's where its value begins.
func lineOf(invalid *yaml.LoadError) int {
	isNoticedLater := invalid.ContextMsg == "while scanning a simple key" ||
		invalid.Message == "found unexpected end of stream" || invalid.Message == "found unexpected document indicator"
	if isNoticedLater && invalid.ContextMark.Line > 0 {
		return invalid.ContextMark.Line
	}
	return invalid.Mark.Line
}

// Reword returns the text of an error from another user of the YAML library. An error of the library in it reads "line 2: what is wrong",
// instead of naming the library's stages.
func Reword(err error) string {
	invalid, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return err.Error()
	}

	original := invalid.Error()
	if list, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		original = list.Error()
	}
	if inner, ok := errors.AsType[*yaml.LoadError](invalid.Unwrap()); ok { // from an UnmarshalYAML method, and more precise
		invalid = inner
	}

	text := fmt.Sprintf("line %d: %s", lineOf(invalid), invalid.Message)
	switch {
	case invalid.Stage == yaml.ReaderStage:
		text = fmt.Sprintf("byte %d: %s: save the file as UTF-8 text", invalid.Mark.Index+1, invalid.Message)
	case invalid.Mark.Line == 0:
		text = invalid.Message
	case strings.HasPrefix(invalid.ContextMsg, "while parsing a flow") && invalid.ContextMark.Line < invalid.Mark.Line:
		text = fmt.Sprintf("line %d: the bracket isn't closed, or a comma is missing by line %d",
			invalid.ContextMark.Line, invalid.Mark.Line)
	case invalid.Stage == yaml.ConstructorStage && strings.Contains(invalid.Message, "as a map key"):
		text = fmt.Sprintf("line %d: a map or a list can't be a key: put quotes around a value that begins with {{", invalid.Mark.Line)
	}
	return strings.Replace(err.Error(), original, text, 1)
}
