package e2e

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"lattice/test/tier"
)

// TestDamagedFiles damages the files of a brain and a cell in three ways. Lattice must start all the same, or say what to
// do, and that must help.
func TestDamagedFiles(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	h := newLab(t, "one").host("one")
	image := boxImage(t)

	source := h.folder("source", map[string]string{"site/index.html": "hello", "web.yaml": `
name: web
image: cluster/box:1
command: [/bin/busybox, httpd, -f, -p, "8080", -h, /data]
env: {PASSWORD: secret}
volumes: [{source: data, path: /data, directory: ./site}]
config_files: [{path: /config, content: text}]
`})

	deploy := func() {
		t.Helper()
		h.bring("box:1", image)
		h.ltc("apply", "-f", filepath.Join(source, "web.yaml"))
	}

	serves := func() {
		t.Helper()
		eventually(t, long, "the app runs", func() string {
			_, body, _ := h.get("web."+domain, "/")
			return either(body == "hello", h.ltc("explain", "web"))
		})
	}

	p := h.up()
	// Only a backup can bring these back, or the user, who is told so.
	precious := regexp.MustCompile(`^brain/(brain\.db|.*\.key|.*\.crt|secrets\.json|images/storage/.*/data)$`)
	for _, change := range []func([]byte) []byte{
		func([]byte) []byte { return nil },
		func(b []byte) []byte { return b[:min(len(b)/2, 10000)] },
		func(b []byte) []byte { return bytes.Repeat([]byte{0xa5}, len(b)) },
	} {
		deploy()
		h.ltc("log-drain", "add", "far", "syslog://10.99.0.9:9")
		p.stop() // the container runs on
		h.damageFiles(change, func(name string) bool { return !precious.MatchString(name) })
		p = h.up()
		serves()

		h.ltc("down")
		p.stop()
		h.damageFiles(change, func(string) bool { return true })
		p = h.upWithAdvice()
	}

	deploy()
	serves()
}

// damageFiles changes the chosen files in the data directory, by their relative names. It leaves out the users' own files,
// and the programs, which may be running.
func (h *host) damageFiles(change func([]byte) []byte, chosen func(name string) bool) {
	h.t.Helper()
	err := filepath.WalkDir(h.data(), func(path string, e fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, h.data()+"/")
		if err == nil && e.IsDir() && (name == "cell/bin" || filepath.Dir(name) == "cell/volumes") {
			return fs.SkipDir
		}
		if err != nil || !e.Type().IsRegular() || !chosen(name) {
			return err
		}

		content, err := os.ReadFile(path)
		if err == nil {
			err = os.Remove(path) // a container may be running it
		}
		if err != nil {
			return err
		}
		return os.WriteFile(path, change(content), 0o755)
	})
	if err != nil {
		h.t.Fatal(err)
	}
}

// upWithAdvice starts Lattice. As long as it refuses, upWithAdvice runs the command that it suggests.
func (h *host) upWithAdvice() *proc {
	h.t.Helper()
	advice := regexp.MustCompile("`sudo (mv [^`]*)`")
	for followed := []string{}; ; {
		p := h.start("up")
		command := ""
		eventually(h.t, long, "it starts, or says what to do", func() string {
			log, _ := os.ReadFile(p.log)
			if bytes.Contains(log, []byte("goroutine ")) {
				h.t.Fatalf("there is a stack trace:\n%s", log)
			}
			if bytes.Contains(log, []byte("is ready")) {
				return ""
			}
			if m := advice.FindSubmatch(log); m != nil && p.hasEnded() {
				command = string(m[1])
				return ""
			}
			return "its log: " + string(log)
		})
		if command == "" {
			return p
		}

		p.stop()
		if slices.Contains(followed, command) {
			h.t.Fatalf("%s didn't help", command)
		}

		followed = append(followed, command)
		h.run("sh", "-c", command)
	}
}

// hasEnded reports whether the process is only waiting to be waited for.
func (p *proc) hasEnded() bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	return bytes.Contains(status, []byte("State:\tZ"))
}
