package cmdutil

import (
	"io"
	"os"

	"lattice/internal/safefs"
	"lattice/internal/smallfile"
	"lattice/internal/usertext"
)

// A decoder is one of the functions of package usertext.
type decoder func(name string, data []byte) (string, error)

// ReadText returns the text of a file, or of standard input if path is "-".
func (st *Streams) ReadText(path string, decode decoder) (string, error) {
	if path == "-" {
		return readText("standard input", st.In, decode)
	}
	return readTextFile(path, decode)
}

// ReadSmallFile returns the text of a file.
func ReadSmallFile(path string) (string, error) { return readTextFile(path, usertext.Decode) }

func readTextFile(path string, decode decoder) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return readText(path, f, decode)
}

func readText(name string, r io.Reader, decode decoder) (string, error) {
	data, err := safefs.ReadAll(name, r, smallfile.MaxBytes)
	if err != nil {
		return "", err
	}
	return decode(name, data)
}
