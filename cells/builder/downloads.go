package main

import (
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/x509roots/fallback/bundle"

	"lattice/cells/buildcontext"
)

// installRoots writes the root certificates for ADD below the directory top, wherever Go or the cell's git may look for them. BuildKit
// passes git no variables that could name another file.
func installRoots(top string) error {
	roots, err := os.ReadFile(filepath.Join(top, buildcontext.CellRootsFile))
	if errors.Is(err, fs.ErrNotExist) {
		roots = builtInRoots()
	} else if err != nil {
		return err
	}

	for _, name := range buildcontext.SystemRootsFiles {
		name = filepath.Join(top, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, roots, 0o644)); err != nil {
			return err
		}
	}
	return nil
}

// builtInRoots returns Mozilla's root certificates, without those that have conditions which a PEM file can't express.
func builtInRoots() (all []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			all = append(all, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return all
}

// explainMissingGit replaces BuildKit's error for a Git source on a cell without git. BuildKit exports no value for that error, so a
// test compares the wording with the real one.
func explainMissingGit(err error) error {
	if _, missing := exec.LookPath("git"); err == nil || missing == nil || !strings.Contains(err.Error(), "unknown scheme git") {
		return err
	}
	return errors.New("ADD of a Git repository needs the program git on the cell: install the package git there, " +
		"as with 'sudo apt-get install git'")
}
