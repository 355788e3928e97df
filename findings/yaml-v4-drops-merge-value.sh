#!/usr/bin/env bash
# go.yaml.in/yaml/v4 4.0.0: an unquoted << is left out where it's a value and not a key.
#
# A command in a Compose file loses that argument, and a variable with that value disappears.
# No error is returned. go.yaml.in/yaml/v3 gives the text "<<" in both places.
#
# Output seen:
#
#	v3: map[command:[echo << x] env:map[A:<< B:b]] <nil>
#	v4: map[command:[echo x] env:map[B:b]] <nil>
#
# Needs Go and access to a Go module proxy. Exits with 1 if the output changes.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.27
require (
	go.yaml.in/yaml/v3 v3.0.6
	go.yaml.in/yaml/v4 v4.0.0
)
MOD
cat >main.go <<'GO'
package main

import (
	"fmt"

	v3 "go.yaml.in/yaml/v3"
	v4 "go.yaml.in/yaml/v4"
)

const file = `
command: [echo, <<, x]
env:
  A: <<
  B: b
`

func main() {
	var older, newer any
	err := v3.Unmarshal([]byte(file), &older)
	fmt.Println("v3:", older, err)
	err = v4.Unmarshal([]byte(file), &newer)
	fmt.Println("v4:", newer, err)
}
GO
GOFLAGS=-mod=mod go run . | tee out
diff - out <<'WANT'
v3: map[command:[echo << x] env:map[A:<< B:b]] <nil>
v4: map[command:[echo x] env:map[B:b]] <nil>
WANT
