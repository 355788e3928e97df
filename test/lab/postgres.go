package lab

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
)

// PostgresData is where PostgresImage keeps its database.
const PostgresData = "/var/lib/postgresql/data"

// postgresScripts are the image's own programs.
var postgresScripts = map[string]string{
	"bin/start-postgres": `set -e
if [ ! -e $PGDATA/ready ]; then
	rm -rf $PGDATA/*
	chown postgres $PGDATA
	su postgres -c "$PGBIN/initdb --auth=trust --no-sync --no-locale"
	echo "host all all all trust" >>$PGDATA/pg_hba.conf
	echo "create table visits (id serial primary key, name text)" | su postgres -c "$PGBIN/postgres --single postgres"
	sync -f $PGDATA; touch $PGDATA/ready; sync -f $PGDATA
fi
exec start-stop-daemon -S -c postgres -p /none -x $PGBIN/postgres -- -h '*' -k /tmp`,

	"bin/guestbook": `trap exit TERM INT; httpd -f -p 80 -h /www & wait`,

	"www/cgi-bin/index.cgi": `[ -z "$QUERY_STRING" ] || add="insert into visits (name) values ('$QUERY_STRING');"
exec answer "$add select string_agg(distinct name, ' ' order by name) from visits"`,

	"www/cgi-bin/last.cgi": `exec answer "select max(id) from visits"`,

	"bin/answer": `out=$(PGCONNECT_TIMEOUT=2 psql -h db -U postgres -qAtc "$1" 2>&1) || printf 'Status: 502 Bad Gateway\r\n'
printf 'Content-Type: text/plain\r\n\r\n%s\n' "$out"`,
}

// PostgresImage returns an image with this machine's PostgreSQL (postgres, psql, pg_isready, pgbench) and BusyBox. The
// image runs a server at port 5432 that trusts everybody. The command "guestbook" is a web app at port 80 for such a
// server with the name db: /cgi-bin/index.cgi lists the names in the table visits, and first adds the query string, if
// any. /cgi-bin/last.cgi returns the highest ID in that table.
func PostgresImage() (v1.Image, error) {
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(servers) == 0 {
		return nil, errors.New("PostgreSQL is missing: install the package postgresql")
	}

	bin := filepath.Dir(slices.Max(servers))
	var packed bytes.Buffer
	z, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
	w := tar.NewWriter(z)
	if err := errors.Join(writePostgres(w, bin), w.Close(), z.Close()); err != nil {
		return nil, fmt.Errorf("pack PostgreSQL: %w", err)
	}

	layer, err := Layer(packed.Bytes())
	if err != nil {
		return nil, err
	}

	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{
			Cmd: []string{"start-postgres"}, StopSignal: "SIGINT", ExposedPorts: map[string]struct{}{"5432/tcp": {}},
			Env: []string{"PATH=/bin:" + bin, "PGBIN=" + bin, "PGDATA=" + PostgresData},
		},
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(img, layer)
}

// writePostgres writes the files of PostgresImage. bin is the directory with PostgreSQL's programs.
func writePostgres(w *tar.Writer, bin string) error {
	var errs []error
	put := func(h tar.Header, content []byte) {
		h.Size = int64(len(content))
		errs = append(errs, w.WriteHeader(&h))
		_, err := w.Write(content)
		errs = append(errs, err)
	}

	files := []string{bin + "/../lib/plpgsql.so", bin + "/../lib/dict_snowball.so"}
	for _, name := range strings.Fields("postgres initdb psql pg_isready pgbench") {
		files = append(files, filepath.Join(bin, name))
	}

	libraries, err := Output(exec.Command("ldd", files...))
	if err != nil {
		return err
	}

	for _, m := range regexp.MustCompile(`(/\S+) \(0x`).FindAllStringSubmatch(libraries, -1) {
		files = append(files, m[1])
	}

	share := filepath.Join("/usr/share/postgresql", filepath.Base(filepath.Dir(bin)))
	errs = append(errs, filepath.WalkDir(share, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !strings.Contains(path, "/man/") {
			files = append(files, path)
		}
		return err
	}))

	files = append(files, "/bin/busybox", "/usr/share/zoneinfo/UTC")
	for _, file := range slices.Compact(slices.Sorted(slices.Values(files))) {
		content, err := os.ReadFile(file)
		errs = append(errs, err)
		put(tar.Header{Name: filepath.Clean(file)[1:], Mode: 0o755}, content)
	}

	for _, name := range strings.Fields("sh cat chown dd httpd ls rm sleep start-stop-daemon su sync touch") {
		put(tar.Header{Name: "bin/" + name, Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777}, nil)
	}
	for name, script := range postgresScripts {
		put(tar.Header{Name: name, Mode: 0o755}, []byte("#!/bin/sh\n"+script+"\n"))
	}

	put(tar.Header{Name: "etc/passwd", Mode: 0o644}, []byte("root:x:0:0::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\n"))
	put(tar.Header{Name: "etc/group", Mode: 0o644}, []byte("root:x:0:\npostgres:x:999:\n"))
	put(tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777}, nil)
	return errors.Join(errs...)
}
