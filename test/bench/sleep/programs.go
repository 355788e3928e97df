package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"runtime"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/test/lab"
)

// A program is a kind of app.
type program struct {
	name string
	args string // of 'ltc create', after the app's name
}

// programs begins with the three of which one app stays in use. Together they take more memory than three average
// programs.
var programs = []program{
	{"node", "cluster/debian -- node /app/server.js"},
	{"tomcat", "cluster/debian -- /app/tomcat"},
	{"gitea", "cluster/debian -v data:/data -- /app/gitea"},
	{"python", "cluster/debian -- gunicorn --chdir /app --bind :8080 --workers 2 server:app"},
	{"postgres", "cluster/postgres -v data:" + lab.PostgresData + " --no-routes -T auto"},
}

// debianFiles are added to the layer with Debian's packages.
var debianFiles = map[string]string{
	"etc/passwd": "root:x:0:0::/tmp:/bin/sh\n",
	"etc/group":  "root:x:0:\n",

	"app/server.js": `const app = require('/usr/share/nodejs/express')()
app.get('/', (request, response) => response.send('hello'))
app.listen(8080)
`,
	"app/server.py": `import flask
app = flask.Flask(__name__)
app.add_url_rule('/', 'index', lambda: 'hello')
`,
	"var/lib/tomcat10/webapps/ROOT/index.html": "hello",
	"app/tomcat": `#!/bin/sh -e
home=/usr/share/tomcat10
cp $home/etc/* /etc/tomcat10
exec /usr/lib/jvm/default-java/bin/java -Dcatalina.home=$home -Dcatalina.base=/var/lib/tomcat10 \
  -cp $home/bin/bootstrap.jar:$home/bin/tomcat-juli.jar org.apache.catalina.startup.Bootstrap start
`,
	"app/gitea": `#!/bin/sh -e
[ -e /data/app.ini ] || cp /app/gitea.ini /data/app.ini
HOME=/data exec gitea web --work-path /data --config /data/app.ini
`,
	"app/gitea.ini": `I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_PORT = 8080
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
`,
}

// echoFiles make BusyBox's httpd, which is in PostgreSQL's image, answer with a request's body.
var echoFiles = map[string]string{"www/index.html": "hello", "www/cgi-bin/echo": `#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n'
[ -z "$CONTENT_LENGTH" ] || exec busybox head -c "$CONTENT_LENGTH"
`}

// saveImages writes the images of the programs to dir, and returns their paths.
func saveImages(dir, layerFile string) ([]string, error) {
	layer, err := tarball.LayerFromFile(layerFile)
	if err != nil {
		return nil, err
	}

	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS:           "linux",
		Architecture: runtime.GOARCH,
		RootFS:       v1.RootFS{Type: "layers"},
		Config:       v1.Config{Env: []string{"PATH=/usr/bin:/bin"}},
	})
	if err != nil {
		return nil, err
	}
	img, err = mutate.AppendLayers(img, layer)
	if err != nil {
		return nil, err
	}

	debian, err := saveImage(dir, "debian", img, debianFiles)
	if err != nil {
		return nil, err
	}

	postgres, err := savePostgres(dir)
	return []string{debian, postgres}, err
}

func savePostgres(dir string) (string, error) {
	img, err := lab.PostgresImage()
	if err != nil {
		return "", err
	}
	return saveImage(dir, "postgres", img, echoFiles)
}

// saveImage adds executable files to an image, writes the image to dir, and returns the path.
func saveImage(dir, repository string, img v1.Image, files map[string]string) (string, error) {
	var packed bytes.Buffer
	w := tar.NewWriter(&packed)
	for path, content := range files {
		err := w.WriteHeader(&tar.Header{Name: path, Mode: 0o755, Size: int64(len(content))})
		if _, written := io.WriteString(w, content); err != nil || written != nil {
			return "", errors.Join(err, written)
		}
	}

	if err := w.Close(); err != nil {
		return "", err
	}

	layer, err := lab.Layer(packed.Bytes())
	if err != nil {
		return "", err
	}
	img, err = mutate.AppendLayers(img, layer)
	if err != nil {
		return "", err
	}

	tag, err := name.NewTag(repository + ":latest")
	if err != nil {
		return "", err
	}

	path := filepath.Join(dir, repository+".tar")
	return path, tarball.WriteToFile(path, tag, img)
}
