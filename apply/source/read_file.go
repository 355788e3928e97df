package source

import (
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/manifest"
	"lattice/internal/safefs"
	"lattice/internal/usertext"
)

// ReadFile reads a file of at most manifest.MaxBytes.
func ReadFile(reader *safefs.Reader, path string) (compose.File, error) {
	content, err := reader.ReadFile(path, manifest.MaxBytes)
	if err != nil {
		return compose.File{}, apply.Fail(apply.BadFile, err)
	}
	return compose.File{Name: path, Content: content}, nil
}

// ReadText is ReadFile for a file that Lattice interprets.
func ReadText(reader *safefs.Reader, path string) (compose.File, error) {
	file, err := ReadFile(reader, path)
	if err != nil {
		return file, err
	}
	return decoded(file)
}

func decoded(file compose.File) (compose.File, error) {
	text, err := usertext.Decode(file.Name, file.Content)
	if err != nil {
		return compose.File{}, apply.Fail(apply.BadInput, err)
	}
	return compose.File{Name: file.Name, Content: []byte(text)}, nil
}
