package lab

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// VisitsApp is a Python program for FlaskImage. For each request to port 8080, it commits a row to the table visits at $DATABASE_URL, and
// returns the row's ID. It connects once, at its start, and never again.
const VisitsApp = `import http.server, os, psycopg2, signal
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
db = psycopg2.connect(os.environ["DATABASE_URL"])
db.autocommit = True
db.cursor().execute("CREATE TABLE IF NOT EXISTS visits (id serial)")

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        rows = db.cursor()
        rows.execute("INSERT INTO visits DEFAULT VALUES RETURNING id")
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(b"%d" % rows.fetchone())

http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
`

// FlaskImage returns an image with this machine's Python, Flask, gunicorn and psycopg2, and with BusyBox.
func FlaskImage() (v1.Image, error) {
	const packages = "/usr/lib/python3/dist-packages/"
	python, err := filepath.EvalSymlinks("/usr/bin/python3")
	driver, _ := filepath.Glob(packages + "psycopg2/*.so")
	if err != nil || len(driver) == 0 {
		return nil, errors.New("install the packages python3-flask, python3-gunicorn and python3-psycopg2")
	}

	library := "/usr/lib/" + filepath.Base(python)
	modules, _ := filepath.Glob(library + "/lib-dynload/*.so")
	trees := []string{library}
	for name := range strings.FieldsSeq("click flask gunicorn itsdangerous jinja2 markupsafe psycopg2 werkzeug") {
		trees = append(trees, packages+name)
	}
	trees = append(trees, existing(packages+"blinker", packages+"packaging", packages+"pkg_resources", packages+"werkzeug-*")...)

	return hostImage{
		config:   v1.Config{Env: []string{"PATH=/bin"}},
		programs: slices.Concat([]string{python}, modules, driver),
		trees:    trees,
		scripts: map[string]string{
			"bin/python":   "exec " + python + ` "$@"`,
			"bin/gunicorn": `exec python -m gunicorn "$@"`,
			"bin/pip":      "echo The packages are already installed.",
		},
	}.build()
}
