#!/usr/bin/env bash
# compose-go 2.16.2: the env_file of an include within an included file depends on the process's working directory.
#
# The loader is given the project's directory, and finds every other file from there. But it looks for this one below the
# working directory, so the same project loads in one directory and fails in all others.
#
# Output seen:
#
#	from the project's directory: image worker:1
#	from another directory: stat backend/versions.env: no such file or directory
#
# Needs Go and access to a Go module proxy. Exits with 1 if the output changes.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
mkdir -p shop/backend/worker
echo 'include: [backend/compose.yaml]' >shop/compose.yaml
echo 'include: [{path: worker/compose.yaml, env_file: versions.env}]' >shop/backend/compose.yaml
echo TAG=1 >shop/backend/versions.env
echo 'services: {worker: {image: "worker:${TAG}"}}' >shop/backend/worker/compose.yaml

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
	"os"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

func main() {
	details := types.ConfigDetails{
		WorkingDir:  os.Args[1],
		ConfigFiles: []types.ConfigFile{{Filename: os.Args[1] + "/compose.yaml"}},
		Environment: types.Mapping{},
	}
	project, err := loader.LoadWithContext(context.Background(), details, func(o *loader.Options) { o.SetProjectName("shop", true) })
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("image", project.Services["worker"].Image)
}
GO
go mod tidy 2>/dev/null
go build -o load .

{
	echo "from the project's directory: $(env -C shop "$dir/load" "$dir/shop")"
	echo "from another directory: $(env -C / "$dir/load" "$dir/shop")"
} | tee seen
diff - seen <<'EOF'
from the project's directory: image worker:1
from another directory: stat backend/versions.env: no such file or directory
EOF
