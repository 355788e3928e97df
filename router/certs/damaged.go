package certs

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"lattice/internal/salvage"
)

// moveDamaged renames the damaged files in certmagic's directory. certmagic replaces an account or a certificate of
// which a file is missing, but keeps failing on a file that can't be parsed.
func moveDamaged(dir string, log *slog.Logger) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		data, err := os.ReadFile(path)
		if err != nil || isIntact(path, data) { // certmagic reports unreadable files
			return nil
		}
		if err := os.Rename(path, path+salvage.Suffix); err != nil {
			log.Error("can't move a damaged file of the ACME client away", "file", path, "err", err)
			return nil
		}

		log.Warn("a file of the ACME client is damaged, requesting a new account or certificate", "file", path)
		return nil
	})
}

// isIntact reports whether data has the format that the name of its file stands for.
func isIntact(name string, data []byte) bool {
	switch filepath.Ext(name) {
	case ".json":
		return json.Valid(data)
	case ".crt", ".key":
		for {
			block, rest := pem.Decode(data)
			if data = bytes.TrimSpace(rest); block == nil || len(data) == 0 {
				return block != nil
			}
		}
	}

	return true
}
