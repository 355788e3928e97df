#!/usr/bin/env bash
# compose-go 2.16.2: short forms of a Compose file lose a part, without an error.
#
# The loader that Docker Compose uses reads the short forms of `command` and `volumes` like this:
# a command ends at &&, so that the server after a migration never starts; a volume with a name
# of one letter is taken for a Windows drive, which leaves an anonymous volume; and the option
# readonly, as the long form calls it, leaves the mount writable, because only ro counts.
#
# Output seen:
#
#	command: [./migrate]
#	volume: source="" target="d:/data" read_only=false
#	bind: source="/etc/app" target="/etc/app" read_only=false
#
# Needs Go and access to a Go module proxy. Exits with 1 if the output changes.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require github.com/compose-spec/compose-go/v2 v2.16.2
MOD
cat >main.go <<'GO'
package main

import (
	"context"
	"fmt"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

const file = `
name: finding
services:
  app:
    image: app
    command: ./migrate && ./serve
    volumes:
      - d:/data
      - /etc/app:/etc/app:readonly
volumes:
  d: {}
`

func main() {
	p, err := loader.LoadWithContext(context.Background(), types.ConfigDetails{
		WorkingDir: "/", ConfigFiles: []types.ConfigFile{{Filename: "compose.yaml", Content: []byte(file)}},
	})
	if err != nil {
		panic(err)
	}
	app := p.Services["app"]
	fmt.Println("command:", app.Command)
	for _, v := range app.Volumes {
		fmt.Printf("%s: source=%q target=%q read_only=%v\n", v.Type, v.Source, v.Target, v.ReadOnly)
	}
}
GO
GOFLAGS=-mod=mod go mod tidy >/dev/null 2>&1
go run . | tee out
diff - out <<'WANT'
command: [./migrate]
volume: source="" target="d:/data" read_only=false
bind: source="/etc/app" target="/etc/app" read_only=false
WANT
