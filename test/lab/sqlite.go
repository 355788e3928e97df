package lab

import v1 "github.com/google/go-containerregistry/pkg/v1"

// SQLiteImage returns an image with this machine's sqlite3 and BusyBox. It makes a database of 20 MB in /data/db, creates
// /data/ready, and then updates about 100 rows a second. The table beats has the Unix time of each update, in milliseconds.
func SQLiteImage() (v1.Image, error) {
	return hostImage{
		config:   v1.Config{Cmd: []string{"keep-writing"}, Env: []string{"PATH=/bin:/usr/bin"}},
		programs: []string{"/usr/bin/sqlite3"},
		scripts: map[string]string{"bin/keep-writing": `trap exit TERM
sqlite3 /data/db 'pragma journal_mode = wal; create table beats (ms);
	create table items as select randomblob(4000) as content from generate_series(1, 5000)'
touch /data/ready
{
	echo 'pragma synchronous = off;' # so that waiting for the disk doesn't look like a pause
	while usleep 10000; do
		echo "update items set content = randomblob(4000) where rowid = $((RANDOM % 5000));"
		echo "insert into beats values ((julianday('now') - 2440587.5) * 86400000);"
	done
} | sqlite3 /data/db & wait`},
	}.build()
}
