package drain_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/logs"
	"lattice/logs/drain"
	"lattice/logs/logstest"
	"lattice/test/needs"
	"lattice/test/porttest"
	"lattice/test/tier"
)

// oddTexts are texts that get lost or changed easily.
var oddTexts = []string{
	"plain", "", " spaces ", `{"level":"error","msg":"a \"quoted\" text","n":[1,2]}`, "tab\tand \x1b[31mcolour\x1b[0m",
	"<13>1 2026-01-01T00:00:00Z a b - - - fake",
	"42 fake", "Grüße, 世界 🎉", `[meta sequenceId="7"] x`, strings.Repeat("0123456789äöü ", 2000),
}

// newLog returns a log with n lines of each of two instances of web.shop, among them the odd ones, and some of others.
func newLog(t *testing.T, n int) (log *logs.Store, texts []string) {
	t.Helper()
	log = logstest.Open(t)
	began := time.Now().Add(-time.Minute)
	for i := range n {
		for instance, guid := range []string{"a", "b"} {
			text := fmt.Sprintf("%s line %d", guid, i)
			if i < len(oddTexts) {
				text = oddTexts[i]
			}

			l := app.LogLine{App: "web.shop", Index: instance, GUID: guid, Seq: uint64(i + 1),
				At: began.Add(time.Duration(i) * time.Microsecond), Stream: app.Stdout, Source: app.SourceApp, Text: text}
			if i%3 == 2 {
				l.Stream = app.Stderr
			}

			other := l
			other.App = "web.blog"
			other.GUID = "other-" + guid
			log.Append([]app.LogLine{l, other})
			texts = append(texts, text)
		}
	}

	return log, texts
}

func TestSyslog(t *testing.T) {
	tier.Integration(t)
	cert := newCertificate(t)
	pem := readFile(t, cert)
	secure := fmt.Sprintf(`defaultNetstreamDriverCAFile="%[1]s" defaultNetstreamDriverCertFile="%[1]s" defaultNetstreamDriverKeyFile="%[1]s"`,
		cert)
	tls := `module(load="imtcp" streamDriver.name="ossl" streamDriver.mode="1" streamDriver.authMode="%s")`

	for _, tt := range []struct {
		name, scheme, global, module string
		receiver                     app.LogReceiver
	}{
		{"TCP", "syslog", "", `module(load="imtcp")`, app.LogReceiver{}},
		{"newlines", "syslog", "", `module(load="imtcp")`, app.LogReceiver{Format: app.LogSyslogNewline}},
		{"UDP", "syslog-udp", "", `module(load="imudp")`, app.LogReceiver{}},
		{"TLS", "syslog-tls", secure, fmt.Sprintf(tls, "anon"), app.LogReceiver{CA: pem}},
		{"client certificate", "syslog-tls", secure, fmt.Sprintf(tls, "x509/certvalid"), app.LogReceiver{CA: pem, ClientCert: pem}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			port := porttest.Reserve(t)
			kind := "imtcp"
			if tt.scheme == "syslog-udp" {
				kind = "imudp"
			}

			server := newRsyslog(t, tt.global, fmt.Sprintf("%s\ninput(type=\"%s\" address=\"127.0.0.1\" port=\"%d\")", tt.module, kind, port))
			server.start()
			n := 100
			if kind == "imudp" {
				n = 20 // more don't fit into its buffer if it's busy
				// Trying to open the port could take it from the server.
				wait(t, "the server listens", func() bool {
					return strings.Contains(readFile(t, "/proc/net/udp"), fmt.Sprintf(":%04X 00000000:0000 ", port))
				})
			}

			log, want := newLog(t, n)
			tt.receiver.URL = fmt.Sprintf("%s://127.0.0.1:%d", tt.scheme, port)
			d := start(t, app.LogDrain{Name: "x.shop", LogReceiver: tt.receiver}, log, drain.State{})
			d.waitSent(t, len(want))
			wait(t, "all lines have arrived", func() bool { return len(server.lines()) >= len(want) })
			var got []string
			var last string

			for _, line := range server.lines() {
				f := strings.SplitN(line, "|", 8)
				if len(f) != 8 || f[0] != "shop" || f[1] != "web" || f[3] != "APP" {
					t.Fatalf("got %.200s", line)
				}

				id := f[2] + f[6]
				if id == last { // a piece of the same line
					got[len(got)-1] += f[7]
				} else {
					got = append(got, f[7])
				}
				last = id
			}

			if !slices.Equal(got, want) {
				for i := range min(len(got), len(want)) {
					if got[i] != want[i] {
						t.Fatalf("line %d: got %.100q, want %.100q", i, got[i], want[i])
					}
				}
				t.Errorf("got %d lines, want %d", len(got), len(want))
			}

			if first := server.lines()[0]; !strings.HasPrefix(first, "shop|web|0|APP|info|") || !strings.Contains(first, `|[meta sequenceId="1"]|`) {
				t.Errorf("got %s", first)
			}
		})
	}
}

// A receiver that is killed and comes back gets every line, and maybe some twice.
func TestSyslogServerIsKilled(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	port := porttest.Reserve(t)
	server := newRsyslog(t, "", fmt.Sprintf("module(load=\"imtcp\")\ninput(type=\"imtcp\" address=\"127.0.0.1\" port=\"%d\")", port))
	log := logstest.Open(t)
	d := start(t, app.LogDrain{Name: "x", LogReceiver: app.LogReceiver{URL: fmt.Sprintf("syslog://127.0.0.1:%d", port)}}, log, drain.State{})
	const rounds, each = 5, 1000

	for round := range rounds {
		if round != 2 { // this time nobody is there
			server.start()
		}
		var lines []app.LogLine
		for i := range each {
			n := round*each + i
			lines = append(lines, app.LogLine{
				App: "web", GUID: "a", Seq: uint64(n + 1), At: time.Now(), Stream: app.Stdout, Source: app.SourceApp, Text: fmt.Sprint(n),
			})
		}

		log.Append(lines)
		if round == 2 {
			wait(t, "the drain has a problem", func() bool { _, problem, from := d.Status(); return problem != "" && !from.IsZero() })
			continue
		}

		d.waitSent(t, round*each+each/2)
		if round < rounds-1 {
			server.kill()
		}
	}

	wait(t, "all lines have arrived", func() bool {
		seen := map[string]bool{}
		for _, line := range server.lines() {
			seen[line[strings.LastIndexByte(line, '|')+1:]] = true
		}
		return len(seen) == rounds*each
	})

	if s, problem, _ := d.Status(); s.Dropped != 0 || problem != "" {
		t.Errorf("got %+v, %s", s, problem)
	}
}

// A receiver whose machine is gone without a word gets all lines when it's back. This test runs itself again in a network of
// its own, in which it can cut the connection.
func TestSyslogServerVanishes(t *testing.T) {
	tier.Integration(t)
	if os.Getenv("OWN_NETWORK") == "" {
		needs.Root(t)
		t.Parallel()
		cmd := exec.Command("unshare", "--net", os.Args[0], "-test.run", "^TestSyslogServerVanishes$", "-test.v")
		cmd.Env = append(os.Environ(), "OWN_NETWORK=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}

	run := func(line string) {
		t.Helper()
		args := strings.Fields(line)
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}

	run("ip link set lo up")
	port := porttest.Reserve(t)
	server := newRsyslog(t, "", fmt.Sprintf("module(load=\"imtcp\")\ninput(type=\"imtcp\" address=\"127.0.0.1\" port=\"%d\")", port))
	server.start()
	log := logstest.Open(t)
	d := start(t, app.LogDrain{Name: "x", LogReceiver: app.LogReceiver{URL: fmt.Sprintf("syslog://127.0.0.1:%d", port)}}, log, drain.State{})
	sent := 0

	say := func() {
		sent++
		log.Append([]app.LogLine{
			{App: "web", GUID: "a", Seq: uint64(sent), At: time.Now(), Stream: app.Stdout, Source: app.SourceApp, Text: fmt.Sprint("line ", sent)},
		})
	}

	say()
	wait(t, "the first line has arrived", func() bool { return len(server.lines()) == 1 })
	run("nft add table ip cut")
	run("nft add chain ip cut in { type filter hook input priority 0; }")
	run("nft add rule ip cut in drop")

	wait(t, "the drain notices", func() bool {
		say()
		time.Sleep(time.Second)
		_, problem, _ := d.Status()
		return problem != ""
	})

	run("nft delete table ip cut")
	wait(t, "all lines have arrived", func() bool {
		seen := map[string]bool{}
		for _, line := range server.lines() {
			seen[line[strings.LastIndexByte(line, '|')+1:]] = true
		}
		return len(seen) == sent
	})
	t.Logf("%d lines, %d twice", sent, len(server.lines())-sent)
}

func TestOpenTelemetryAndLoki(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := startCollector(t)
	log, want := newLog(t, 700)
	for _, tt := range []struct{ name, url string }{{"OTLP", c.otlp}, {"Loki", c.loki}} {
		d := start(t, app.LogDrain{Name: "x.shop", LogReceiver: app.LogReceiver{URL: tt.url}}, log, drain.State{})
		texts := map[string][]string{} // by instance
		for range want {
			var r struct {
				Time                 time.Time
				Text                 string
				Attributes, Resource map[string]any
			}
			if err := json.Unmarshal([]byte(<-c.records), &r); err != nil {
				t.Fatal(err)
			}

			instance := fmt.Sprint(r.Attributes["instance"])
			if tt.name == "OTLP" {
				instance = fmt.Sprint(r.Resource["lattice.instance"])
			}
			if len(texts) == 0 {
				t.Logf("%s: %+v", tt.name, r)
			}
			texts[instance] = append(texts[instance], r.Text)
		}

		for i, instance := range []string{"0", "1"} {
			var all []string
			for n := i; n < len(want); n += 2 {
				all = append(all, want[n])
			}
			if !slices.Equal(texts[instance], all) {
				t.Errorf("%s: instance %s: got %d lines, want %d", tt.name, instance, len(texts[instance]), len(all))
			}
		}

		if s, problem, _ := d.Status(); problem != "" || s.Dropped != 0 {
			t.Errorf("%s: got %+v, %s", tt.name, s, problem)
		}
		d.stop()
	}
}

// A fussyReceiver answers its requests one after the other as its script says, and then with 200.
type fussyReceiver struct {
	script []func(w http.ResponseWriter)

	mu       sync.Mutex
	requests int
	texts    []string // taken
}

func (f *fussyReceiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()

	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}

	f.requests++
	if f.requests <= len(f.script) && f.script[f.requests-1] != nil {
		f.script[f.requests-1](w)
		return
	}

	for line := range strings.Lines(string(body)) {
		var l app.LogLine
		if err := json.Unmarshal([]byte(line), &l); err != nil {
			panic(err)
		}
		f.texts = append(f.texts, l.Text)
	}
}

func (f *fussyReceiver) taken() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.texts)
}

func status(code int, text string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) { http.Error(w, text, code) }
}

func cut(w http.ResponseWriter) {
	conn, _, err := w.(http.Hijacker).Hijack()
	if err != nil {
		panic(err)
	}
	conn.Close()
}

func TestUnwillingReceivers(t *testing.T) {
	t.Parallel()
	const lines = 20 // in one request
	retryAfter := func(w http.ResponseWriter) {
		w.Header().Set("Retry-After", "2")
		w.WriteHeader(http.StatusTooManyRequests)
	}
	for name, tt := range map[string]struct {
		script  []func(http.ResponseWriter)
		taken   int
		dropped uint64
		reason  string
		takes   time.Duration // at least
	}{
		"500 and a cut connection": {[]func(http.ResponseWriter){status(500, "oops"), cut}, lines, 0, "", time.Second},
		"429 with a time":          {[]func(http.ResponseWriter){retryAfter}, lines, 0, "", 2 * time.Second},
		"too much at once":         {[]func(http.ResponseWriter){status(413, ""), nil, status(413, "")}, lines, 0, "", 0},
		"refused": {[]func(http.ResponseWriter){status(400, "no such thing as /in/s3cret-path, nor hunter22-token")}, 0, lines,
			`the receiver responded with "400 Bad Request": no such thing as (hidden), nor (hidden)`, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := &fussyReceiver{script: tt.script}
			server := httptest.NewTLSServer(f)
			defer server.Close()

			log, want := newLog(t, lines/2)
			began := time.Now()
			d := start(t, app.LogDrain{Name: "x.shop", LogReceiver: app.LogReceiver{
				URL: server.URL + "/in/s3cret-path", Insecure: true, Headers: map[string]string{"Authorization": "Bearer hunter22-token"},
			}}, log, drain.State{})
			d.waitSent(t, len(want))
			if s, problem, _ := d.Status(); s.Dropped != tt.dropped || s.Reason != tt.reason || problem != "" {
				t.Errorf("got %+v, %s", s, problem)
			}
			if got := f.taken(); len(got) != tt.taken || (len(got) > 0 && !slices.Equal(got, want)) {
				t.Errorf("got %d lines, want %d", len(got), tt.taken)
			}
			if took := time.Since(began); took < tt.takes {
				t.Errorf("it took %v, want at least %v", took, tt.takes)
			}

			if tt.dropped > 0 { // the receiver learns of it
				log.Append([]app.LogLine{{App: "web.shop", GUID: "c", Seq: 1, At: time.Now(), Stream: app.Stdout, Source: app.SourceApp, Text: "next"}})
				wait(t, "the next line has arrived", func() bool { return len(f.taken()) == 2 })
				if got := f.taken(); got[0] != "20 lines are missing here: the receiver has refused them" || got[1] != "next" {
					t.Errorf("got %q", got)
				}
			}
		})
	}
}

func TestLinesDeletedWhileWaitingAreCounted(t *testing.T) {
	t.Parallel()
	log := logstest.OpenDir(t, t.TempDir(), logs.Retention{AppBytes: 10_000})
	add := func(seq uint64) {
		log.Append([]app.LogLine{{App: "web", GUID: "a", Seq: seq, Text: strings.Repeat("x", 1000)}})
	}
	var flood sync.Once

	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		flood.Do(func() {
			for seq := range uint64(49) {
				add(seq + 2)
			}
		})
	}))
	defer receiver.Close()

	add(1)
	d := start(t, app.LogDrain{Name: "d", LogReceiver: app.LogReceiver{URL: receiver.URL}}, log, drain.State{})
	d.waitSent(t, 50)
	if s, _, _ := d.Status(); s.Sent+s.Dropped != 50 || s.Dropped < 40 || !strings.Contains(s.Reason, "--log-app-mb") {
		t.Errorf("got %+v", s)
	}
}
