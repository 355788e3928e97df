package e2e

import (
	"archive/tar"
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// A standIn is an image of the program in testdata/standin, with the configuration of the image that it
// stands in for.
type standIn struct {
	entrypoint   string // split at spaces
	cmd          string // split at spaces
	volume, user string
	ports        string
}

const postgresVolume = "/var/lib/postgresql/data"

// standIns are by the path of the image below its registry, whichever that is.
var standIns = map[string]standIn{
	"library/busybox:latest": {cmd: "sh"},
	"library/wordpress:6": {
		entrypoint: "standin web -database $WORDPRESS_DB_HOST -default-port 3306 -password WORDPRESS_DB_PASSWORD -files /var/www/html -uid 33",
		volume:     "/var/www/html", ports: "80/tcp",
	},
	"library/mariadb:11": {
		entrypoint: "standin database -port 3306 -dir /var/lib/mysql -password MARIADB_ROOT_PASSWORD",
		volume:     "/var/lib/mysql", ports: "3306/tcp",
	},
	"library/postgres:16-alpine": {
		entrypoint: "standin database -dir " + postgresVolume + " -password POSTGRES_PASSWORD", volume: postgresVolume, ports: "5432/tcp",
	},
	"library/redis:7-alpine": {entrypoint: "standin database -port 6379 -dir /data", volume: "/data", ports: "6379/tcp"},
	"library/redis:alpine":   {entrypoint: "standin database -port 6379 -dir /data", volume: "/data", ports: "6379/tcp"},
	"library/nginx:alpine":   {entrypoint: "standin proxy", ports: "80/tcp"},
	"library/adminer:latest": {
		entrypoint: "standin web -port 8080 -database $ADMINER_DEFAULT_SERVER -password ADMINER_PASSWORD", user: "65534", ports: "8080/tcp",
	},
	"gitea/gitea:1.22": {
		entrypoint: "standin web -port 3000 -database $GITEA__database__HOST -password GITEA__database__PASSWD -files /data -uid $USER_UID",
		volume:     "/data", ports: "22/tcp 3000/tcp",
	},
	"prom/prometheus:latest": {entrypoint: "standin monitor", user: "65534", volume: "/prometheus", ports: "9090/tcp"},
	"grafana/grafana:latest": {entrypoint: "standin web -port 3000", user: "472", ports: "3000/tcp"},
	"adguard/dnsmasq:latest": {entrypoint: "standin dns", ports: "53/tcp 53/udp"},
	"mumblevoip/mumble-server:latest": {
		entrypoint: "standin echo -port 64738", user: "10000", volume: "/data", ports: "64738/tcp 64738/udp",
	},
	"library/eclipse-mosquitto:2": {
		entrypoint: "sh -c", cmd: "chown -R 1883 /mosquitto && exec standin echo -port 1883 -needs /mosquitto/config/mosquitto.conf",
		volume: "/mosquitto/data", ports: "1883/tcp",
	},
	"itzg/minecraft-server:latest": {entrypoint: "standin echo -port 25565", volume: "/data", ports: "25565/tcp"},
	"linuxserver/jellyfin:latest": {
		entrypoint: "standin web -port 8096 -files /config -uid $PUID", volume: "/config", ports: "8096/tcp",
	},
	"linuxserver/wiki:latest": {entrypoint: "standin web -files /config -uid $PUID", volume: "/config", ports: "80/tcp"},
	"linuxserver/wireguard:latest": {
		entrypoint: "sh -c", cmd: "ip addr add 10.13.13.1/24 dev lo && exec standin echo -port 51821", ports: "51821/udp",
	},
	// it needs a local network
	"qmcgaw/gluetun:latest": {
		entrypoint: "sh -c", cmd: "ip route | grep 'dev eth0 scope link' && exec standin web -port 8000 -name vpn", ports: "8000/tcp",
	},
	"linuxserver/qbittorrent:latest": {
		entrypoint: "standin web -port $WEBUI_PORT -files /config -uid $PUID -name torrent", volume: "/config", ports: "8080/tcp",
	},
	"mvance/unbound:latest":                {entrypoint: "standin dns", ports: "53/tcp 53/udp"},
	"home-assistant/home-assistant:stable": {entrypoint: "standin web -port 8123 -files /config"},
	"elasticsearch/elasticsearch:8.15.0": {
		entrypoint: "standin web -port 9200 -files /usr/share/elasticsearch/data -name ${node.name}", user: "1000", ports: "9200/tcp 9300/tcp",
	},
	"keycloak/keycloak:25": {
		entrypoint: "standin web -port 8080 -database $KC_DB_URL_HOST -password KC_DB_PASSWORD -files /opt/keycloak",
		user:       "1000", ports: "8080/tcp",
	},
	"acme/shop:2": {entrypoint: "standin web -port 3000 -name shop", ports: "3000/tcp"},
	"acme/api:1": {
		entrypoint: "standin web -port 8000 -name api -database $REDIS_HOST -default-port 6379", ports: "8000/tcp",
	},
	"acme/worker:1":  {entrypoint: "standin worker -address $REDIS_HOST:$REDIS_PORT"},
	"acme/migrate:1": {entrypoint: "standin query -address $DB_HOST:5432 -password DB_PASSWORD"},
	"acme/app:1": {
		entrypoint: "standin web -port 3000 -name app -database $DB_HOST -password DB_PASSWORD", user: "1000", ports: "3000/tcp",
	},
	"acme/photos:release": {entrypoint: "standin web -port 3001 -database $DB_HOST -password DB_PASSWORD", ports: "3001/tcp"},
	"acme/inference:1":    {entrypoint: "standin web -port 11434", ports: "11434/tcp"},
	"acme/files:1":        {entrypoint: "standin web -files /srv", ports: "80/tcp"},
	"acme/python:3":       {cmd: "sh"},
}

// image returns the image, whose files come from layer.
func (s standIn) image(t *testing.T, layer v1.Layer) v1.Image {
	t.Helper()
	img, err := mutate.AppendLayers(empty.Image, layer)
	if err != nil {
		t.Fatal(err)
	}

	cfg, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}

	cfg = cfg.DeepCopy()
	cfg.OS = "linux"
	cfg.Architecture = "amd64"
	cfg.Config = v1.Config{User: s.user, Entrypoint: strings.Fields(s.entrypoint),
		Cmd: strings.Fields(s.cmd), ExposedPorts: map[string]struct{}{}, Volumes: map[string]struct{}{}}
	if s.entrypoint == "sh -c" {
		cfg.Config.Cmd = []string{s.cmd}
	}

	for port := range strings.FieldsSeq(s.ports) {
		cfg.Config.ExposedPorts[port] = struct{}{}
	}
	if s.volume != "" {
		cfg.Config.Volumes[s.volume] = struct{}{}
	}
	if img, err = mutate.ConfigFile(img, cfg); err != nil {
		t.Fatal(err)
	}
	return img
}

// standInLayer has the program, a shell, and the clients that health checks call.
func standInLayer(t *testing.T) v1.Layer {
	t.Helper()
	program := filepath.Join(t.TempDir(), "standin")
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", program, "./testdata/standin")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build standin: %v\n%s", err, out)
	}

	var b bytes.Buffer
	w := tar.NewWriter(&b)
	put := func(h tar.Header, content []byte) {
		h.Size = int64(len(content))
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(content); err != nil {
			t.Fatal(err)
		}
	}

	for from, to := range map[string]string{program: "bin/standin", "/bin/busybox": "bin/busybox"} {
		content, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		put(tar.Header{Name: to, Typeflag: tar.TypeReg, Mode: 0o755}, content)
	}

	for p := range strings.FieldsSeq(boxPrograms + " chown ip stat find date") {
		put(tar.Header{Name: "bin/" + p, Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777}, nil)
	}

	for name, script := range map[string]string{
		"bin/pg_isready": "standin query -address localhost:5432 -password POSTGRES_PASSWORD -want PONG PING",
		"bin/redis-cli":  "standin query -address localhost:6379 -want PONG PING",
		"etc/passwd":     "root:x:0:0::/root:/bin/sh",
		"etc/group":      "root:x:0:",
	} {
		if strings.HasPrefix(name, "bin/") {
			script = "#!/bin/sh\nexec " + script
		}
		put(tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o755}, []byte(script+"\n"))
	}

	put(tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777}, nil)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	layer, err := testlab.Layer(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	return layer
}

// A composeCase is a directory of testdata/compose, and what the app in it is for.
type composeCase struct {
	dir     string
	project string // default: the directory's name
	flags   []string
	check   func(p composeProject)
}

// A composeProject is one that was deployed from its files.
type composeProject struct {
	*host
	name  string
	files string // the directory with all of them
}

// curl asks a URL from the machine of the brain until the answer contains want.
func (p composeProject) curl(url, want string) {
	p.t.Helper()
	eventually(p.t, 30*time.Second, p.name+": "+url+" answers "+want, func() string {
		out, err := p.command("curl", "-sS", "-m", "5", url).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			return string(out)
		}
		return ""
	})
}

// app is the URL of a service.
func (p composeProject) app(service string) string {
	return "http://" + service + "-" + p.name + "." + domain
}

// exec runs a command in a service.
func (p composeProject) exec(service, command, want string) {
	p.t.Helper()
	if out := p.ltc("ssh", service+"."+p.name, "--", command); !strings.Contains(out, want) {
		p.t.Errorf("%s: %s in %s: %q does not contain %q", p.name, command, service, out, want)
	}
}

var composeCases = []composeCase{
	{dir: "cms", check: func(p composeProject) {
		p.curl("http://localhost:8080/set/title/Hello", "OK")
		p.curl(p.app("wordpress")+"/get/title", "Hello")
		p.curl("http://localhost:8080/write/a.png/picture", "OK")
		p.ltc("restart", "*."+p.name)
		p.curl("http://localhost:8080/get/title", "Hello")
		p.curl("http://localhost:8080/files/a.png", "picture")
	}},
	{dir: "cms-with-secrets", check: func(p composeProject) {
		p.curl(p.app("wordpress")+"/set/title/Hello", "OK")
	}},
	{dir: "git-forge", flags: []string{"--skip-unsupported"}, check: func(p composeProject) {
		p.curl("http://localhost:3000/set/repo/linux", "OK")
		p.curl("http://localhost:3000/write/HEAD/main", "OK")
		p.ltc("restart", "*."+p.name)
		p.curl("http://localhost:3000/get/repo", "linux")
		p.curl("http://localhost:3000/files/HEAD", "main")
	}},
	{dir: "monitoring", check: func(p composeProject) {
		p.curl("http://localhost:9090/targets", "shop:3000 up 1")
		p.curl("http://localhost:3001/files/etc/grafana/provisioning/datasources/datasource.yml", "http://prometheus:9090")
		p.curl("http://localhost:3001/ask?url=http://prometheus:9090/targets", "up 1")
	}},
	{dir: "queue", project: "jobs", check: func(p composeProject) {
		p.curl("http://localhost:8000/push/jobs/mail", "OK")
		p.curl("http://localhost:8000/get/mail", "done")
	}},
	{dir: "migration", check: func(p composeProject) { p.curl(p.app("app")+"/get/schema", "v2") }},
	{dir: "media-server", check: func(p composeProject) {
		p.curl("http://localhost:8096/write/settings/dark", "OK")
		p.exec("jellyfin", "cat /data/movies/film.txt", "a film")
		p.exec("jellyfin", "echo new >/data/music/song && cat /data/music/song", "new")
	}},
	{dir: "dns-server", check: func(p composeProject) {
		p.prints("192.168.1.40", "busybox", "nslookup", "printer.home", p.addr)
	}},
	{dir: "gpu", check: func(p composeProject) {
		p.exec("model", "head -c 4 /dev/acme0 | md5sum", "f1d3ff8443297732862df21dc4e57262")
	}},
	{dir: "reverse-proxy", check: func(p composeProject) {
		p.curl("http://localhost/", "Welcome")
		p.curl("http://localhost/api/", "api")
		p.curl("http://localhost/blog/", "app")
	}},
	{dir: "wiki", check: func(p composeProject) {
		p.curl("http://localhost:6875/files/pages/start.txt", "Write here.")
		p.curl("http://localhost:6875/write/page/new", "OK")
	}},
	{dir: "photos", check: func(p composeProject) {
		p.curl("http://localhost:2283/set/photo/beach", "OK")
		p.exec("thumbnailer", "echo small >/thumbs/1", "")
		p.curl("http://localhost:2283/files/thumbs/1", "small")
	}},
	{dir: "static-site", check: func(p composeProject) { p.curl("http://localhost:8081/", "My site") }},
	{dir: "development", check: func(p composeProject) {
		p.curl("http://localhost:8000/files/app.txt", "hello")
		p.curl("http://localhost:8000/set/hits/1", "OK")
		p.exec("web", "cat /length", "3") // of the secret
		p.exec("worker", "cat /length", "3")
		p.exec("redis", "ls /mine", "/mine")
	}},
	{dir: "voice-chat", check: func(p composeProject) {
		for _, protocol := range []string{"tcp", "udp"} {
			p.prints("ping", "bash", "-c", "exec 3<>/dev/"+protocol+"/"+p.addr+"/64738; echo ping >&3; timeout 5 head -n 1 <&3")
		}
	}},
	{dir: "mqtt", check: func(p composeProject) {
		p.exec("mosquitto", "cat /mosquitto/config/mosquitto.conf", "allow_anonymous true")
	}},
	{dir: "smart-home", check: func(p composeProject) { p.exec("homeassistant", "echo a >/config/a; ip link", "eth0") }},
	{dir: "vpn", check: func(p composeProject) {
		p.prints("10.13.13.1", p.binary, "ssh", "vpn."+p.name, "--", "ip addr; cat /proc/sys/net/ipv4/conf/all/src_valid_mark")
	}},
	{dir: "vpn-sidecar", check: func(p composeProject) {
		check := func() {
			p.t.Helper()
			p.curl("http://localhost:8086/write/a/b", "OK")
			p.curl("http://localhost:8086/ask?url=http://localhost:8000/", "vpn")
		}
		check()
		p.ltc("restart", "gluetun."+p.name)
		check()
	}},
	{dir: "fixed-addresses", check: func(p composeProject) {
		p.curl("http://localhost:8087/ask?url=http://172.23.0.3:3000/", "shop")
		p.curl("http://localhost:8087/ask?url=http://api.home:3000/", "shop")
	}},
	{dir: "database-admin", check: func(p composeProject) { p.curl("http://localhost:8082/set/row/1", "OK") }},
	{dir: "search", check: func(p composeProject) {
		p.curl("http://localhost:9200/ask?url=http://es02:9200/", "es02")
		p.exec("es01", "touch /usr/share/elasticsearch/data/node.lock && echo ok", "ok")
	}},
	{dir: "init-scripts", check: func(p composeProject) {
		p.prints("admin", p.binary, "ssh", "postgres."+p.name, "--", "standin query -password POSTGRES_PASSWORD GET alice")
	}},
	{dir: "identity", check: func(p composeProject) {
		p.curl("http://localhost:8083/files/data/import/realm.json", "acme")
		p.curl(p.app("portal")+"/ask?url=http://auth:8080/env/HOSTNAME", "auth")
	}},
	{dir: "joined/notes", check: func(p composeProject) {
		p.ltc("apply", "-f", p.files+"/joined/proxy/compose.yaml")
		defer p.ltc("remove", "*.proxy", "--volumes", "--force")
		p.curl("http://localhost:8084/set/a/1", "OK")
		p.curl("http://localhost:8084/get/a", "1")
	}},
	{dir: "game-server", check: func(p composeProject) {
		p.prints("ping", "sh", "-c", "echo ping | busybox nc -w 2 localhost 25565 | cat")
	}},
	{dir: "permissions", check: func(p composeProject) {
		p.curl("http://localhost:8085/write/letter/hello", "OK")
	}},
	{dir: "included", check: func(p composeProject) { p.curl(p.app("app")+"/set/a/1", "OK") }},
}

// TestComposeFiles deploys Compose files of many kinds as they are, on two cells, and checks
// that each does what it's for.
func TestComposeFiles(t *testing.T) {
	tier.Long(t, "compose")
	t.Parallel()
	l := newLab(t, "brain", "c1")
	h, c1 := l.host("brain"), l.host("c1")
	h.registry()

	layer := standInLayer(t)
	for ref, s := range standIns {
		h.pushImage("10.99.0.1:5000/"+ref, s.image(t, layer))
	}

	media := hostFolders(t, l)
	allow := []string{"--allow-path", media, "--allow-host-network", "--allow-privileged"}
	h.up(allow...)
	c1.waitReady(c1.start(append([]string{"cell", "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token"))}, allow...)...))
	for _, registry := range []string{"docker.io", "ghcr.io", "quay.io", "lscr.io", "docker.elastic.co"} {
		h.ltc("registry", "add", registry, "--mirror", "http://10.99.0.1:5000")
	}

	files := filepath.Join(l.dir, "compose")
	if err := os.CopyFS(files, os.DirFS("testdata/compose")); err != nil {
		t.Fatal(err)
	}

	replace := func(file, old, with string) {
		name := filepath.Join("compose", file)
		h.write(name, strings.ReplaceAll(h.read(filepath.Join(l.dir, name)), old, with))
	}

	replace("media-server/docker-compose.yml", "/srv/media", media)
	replace("gpu/compose.yaml", "gpu=0", "gpu="+l.id)
	for _, c := range composeCases {
		t.Run(strings.ReplaceAll(c.dir, "/", "-"), func(t *testing.T) {
			h := *h
			lab := *h.lab
			lab.t = t
			h.lab = &lab

			file, err := filepath.Glob(filepath.Join(files, c.dir, "*compose.y*ml"))
			if err != nil || len(file) != 1 {
				t.Fatal(err, file)
			}

			name := cmp.Or(c.project, filepath.Base(c.dir))
			defer h.ltc("remove", "*."+name, "--volumes", "--force")
			h.ltc(append([]string{"apply", "-f", file[0]}, c.flags...)...)
			c.check(composeProject{&h, name, files})
		})
	}
}

// hostFolders makes a directory with media, whose path it returns, and a GPU that really is
// /dev/zero. The GPU is named after the lab: a device that two files of the machine describe can't be used.
func hostFolders(t *testing.T, l *lab) string {
	t.Helper()
	media := filepath.Join(l.dir, "media")
	for _, dir := range []string{"films", "music"} {
		if err := cmp.Or(os.MkdirAll(filepath.Join(media, dir), 0o755), os.Chown(filepath.Join(media, dir), 1000, 1000)); err != nil {
			t.Fatal(err)
		}
	}

	if err := os.WriteFile(filepath.Join(media, "films/film.txt"), []byte("a film"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll("/run/cdi", 0o755); err != nil {
		t.Fatal(err)
	}

	gpu := filepath.Join("/run/cdi", "lattice-test-"+l.id+".json")
	t.Cleanup(func() { os.Remove(gpu) })

	text := `{"cdiVersion": "0.6.0", "kind": "acme.com/gpu", "devices": [{"name": ` +
		js(l.id) + `, "containerEdits": {"deviceNodes": [{"path": "/dev/acme0", "hostPath": "/dev/zero"}]}}]}`
	if err := os.WriteFile(gpu, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return media
}

// prints runs a command on the host until its output contains want.
func (p composeProject) prints(want, name string, args ...string) {
	p.t.Helper()
	eventually(p.t, time.Minute, p.name+" answers "+want, func() string {
		if out, err := p.command(name, args...).CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			return fmt.Sprintf("%v: %q", err, out)
		}
		return ""
	})
}
