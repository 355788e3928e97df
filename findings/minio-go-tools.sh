#!/usr/bin/env bash
# minio-go 7.4.1: adding the S3 client breaks the build of terminal programs.
#
# The client's go.mod names the linters of its developers as dependencies. They need a newer
# charmbracelet/x/ansi than lipgloss 1.1.0 asks for, Go picks the newer one for the whole
# program, and charmbracelet/x/cellbuf, which lipgloss uses, doesn't compile with it. Neither
# library imports the other. minio-go 7.0.100 has no such dependencies.
#
# Output seen:
#
#	minio-go v7.0.100: x/ansi v0.8.0, builds
#	minio-go v7.4.1: x/ansi v0.11.8, doesn't build
#
# Needs Go and access to a Go module proxy. Exits with 1 if the output changes.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
cat >main.go <<'GO'
package main

import (
	"github.com/charmbracelet/lipgloss"
	"github.com/minio/minio-go/v7"
)

func main() {
	_ = minio.Options{}
	print(lipgloss.NewStyle().Render(""))
}
GO
for version in v7.0.100 v7.4.1; do
	rm -f go.sum
	printf 'module finding\ngo 1.26\nrequire (\n\tgithub.com/charmbracelet/lipgloss v1.1.0\n\tgithub.com/minio/minio-go/v7 %s\n)\n' $version >go.mod
	GOFLAGS=-mod=mod go mod tidy >/dev/null 2>&1
	result="builds"
	go build -o program . 2>/dev/null || result="doesn't build"
	echo "minio-go $version: x/ansi $(go list -m -f '{{.Version}}' github.com/charmbracelet/x/ansi), $result"
done | tee out
diff - out <<'WANT'
minio-go v7.0.100: x/ansi v0.8.0, builds
minio-go v7.4.1: x/ansi v0.11.8, doesn't build
WANT
