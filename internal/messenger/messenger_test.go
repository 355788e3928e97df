package messenger

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"lattice/internal/egress"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// urls has the kind and the redacted form of valid URLs, and a part of the error for the others.
func urls() map[string]string {
	return map[string]string{
		"https://u:SECRET@example.com/SECRET?k=SECRET":                 "webhook https://example.com/...",
		"http://10.0.0.1:9000":                                         "webhook http://10.0.0.1:9000",
		"https://ntfy.sh/SECRET":                                       "ntfy https://ntfy.sh/...",
		"ntfy://:SECRET@push.lab/SECRET/":                              "ntfy https://push.lab/...",
		"ntfy+http://push.lab:81/SECRET":                               "ntfy http://push.lab:81/...",
		"webhook+https://ntfy.lab/a/b.c":                               "webhook https://ntfy.lab/...",
		"https://hooks.slack.com/services/T0/B0/SECRET":                "slack https://hooks.slack.com/...",
		"https://hooks.slack.com/triggers/T0/1/SECRET":                 "webhook https://hooks.slack.com/...",
		"https://discord.com/api/webhooks/1/SECRET/slack":              "slack https://discord.com/...",
		"https://discordapp.com/api/webhooks/1/SECRET":                 "discord https://discordapp.com/...",
		"https://api.telegram.org/bot1:SECRET/sendMessage?chat_id=-10": "telegram https://api.telegram.org/...",
		"smtp://a@b.c:SECRET@mail.lab:587?to=x+y@b.c,z@b.c":            "email smtp://mail.lab:587?to=x+y@b.c,z@b.c",
		"smtps://mail.lab/x@b.c":                                       "email smtps://mail.lab?to=x@b.c",

		"https://api.telegram.org/bot1:SECRET/sendMessage": "chat_id=CHAT",
		"ntfy://SECRET":                          "must end with a topic",
		"mailto:you@example.com":                 "needs a mail server",
		"smtp://a:SECRET/x@mail.lab?to=x@b.c":    "%2F",
		"smtp://a:1#SECRET@mail.lab?to=x@b.c":    "%23",
		"smtp://a:SECRET@mail.lab":               "recipients",
		"smtp://mail.lab?to=x@b.c%0D%0ADATA":     "plain addresses",
		"smtp://mail.lab?to=x@b.c&from=a%0A@b.c": "plain addresses",
		"smtp://mail.lab?to=x@b.c&pass=SECRET":   "can only have the options",
		"file://host/SECRET":                     "must begin with",
		"irc+https://host/SECRET":                "must begin with",
		"example.com/SECRET":                     "not a valid URL",
	}
}

func TestParse(t *testing.T) {
	for raw, want := range urls() {
		r, err := Parse(raw)
		got := r.Kind() + " " + Redact(raw)
		if err != nil {
			got = err.Error()
		}
		if (err == nil && got != want) || !strings.Contains(got, want) || strings.Contains(got, "SECRET") {
			t.Errorf("%s: got %q, want %q", raw, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for raw := range urls() {
		f.Add(raw)
	}

	f.Fuzz(func(t *testing.T, raw string) {
		r, err := Parse(raw)
		if err != nil {
			return
		}
		if strings.ContainsAny(r.String()+r.mail.from, "\r\n") {
			t.Errorf("%q gives %q from %q", raw, r, r.mail.from)
		}
		_, err = r.request(Message{Title: "title"})
		must(t, err)
	})
}

// serve returns the host of a server that gives one answer, and the requests that it gets.
func serve(t *testing.T, status int, header, answer string) (string, <-chan string) {
	requests := make(chan string, 10)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		user, password, _ := req.BasicAuth()
		requests <- strings.TrimSpace(fmt.Sprintf("%s %s %s:%s %s", req.Method, req.RequestURI, user, password, body))
		if name, value, ok := strings.Cut(header, ": "); ok {
			w.Header().Set(name, value)
		}
		w.WriteHeader(status)
		io.WriteString(w, answer)
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String(), requests
}

func send(t *testing.T, raw string, d egress.Dialer, m Message) error {
	t.Helper()
	r, err := Parse(raw)
	must(t, err)
	return r.Send(t.Context(), d, m)
}

func TestFormats(t *testing.T) {
	host, requests := serve(t, http.StatusOK, "", "")
	m := Message{Title: "web\nis down", Text: "```<!channel>\x1b\n", JSON: struct{ App string }{"web"}}
	for raw, want := range map[string]string{
		"http://u:p@HOST/a%2Fb?k=v": `POST /a%2Fb?k=v u:p {"App":"web","text":"~~~<!channel>","title":"web is down"}`,
		"ntfy+http://:tk@HOST/sub/lab": `POST /sub/ :tk {"message":"~~~<!channel>","priority":4,"tags":["warning"],` +
			`"title":"web is down","topic":"lab"}`,
		"slack+http://HOST/s": `POST /s : {"text":"~~~\nweb is down\n'''&lt;!channel&gt;\n~~~","unfurl_links":false,"unfurl_media":false}`,
		"discord+http://HOST/d?thread_id=1": `POST /d?thread_id=1&wait=true : {"allowed_mentions":{"parse":[]},` +
			`"content":"~~~\nweb is down\n'''<!channel>\n~~~"}`,
		"telegram+http://HOST/bot1:a?chat_id=-7&message_thread_id=2&parse_mode=HTML": `POST /bot1:a/sendMessage : {"chat_id":"-7",` +
			`"link_preview_options":{"is_disabled":true},"message_thread_id":2,"text":"web is down\n~~~<!channel>"}`,
	} {
		must(t, send(t, strings.Replace(raw, "HOST", host, 1), egress.Dialer{}, m))
		if got, want := <-requests, strings.ReplaceAll(want, "~", "`"); got != want {
			t.Errorf("%s:\n got %s\nwant %s", raw, got, want)
		}
	}

	must(t, Ping(t.Context(), egress.Dialer{}, "http://"+host+"/ping"))
	if got := <-requests; got != "GET /ping :" {
		t.Errorf("the heartbeat is %q", got)
	}
}

func TestLongMessagesKeepTheirEnds(t *testing.T) {
	for n := 480; n < 520; n++ {
		got := codeBlock("start "+strings.Repeat("😀", n)+" ltc logs web", 2000)
		if len(got) > 2000 || !utf8.ValidString(got) || !strings.Contains(got, "start 😀") || !strings.Contains(got, "😀 ltc logs web") {
			t.Fatalf("%d: got %d bytes: %s", n, len(got), got)
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		status               int
		header, answer, want string
		pause                time.Duration
	}{
		{404, "", "no chat for\n/bot1:SECRET/sendMessage", "404 Not Found: no chat for /.../...", 0},
		{302, "Location: /login", "", "use the URL that it redirects to", 0},
		{429, "Retry-After: 1.5", "", "429", 1500 * time.Millisecond},
		{429, "Retry-After: Fri, 01 Jan 2100 00:00:00 GMT", "", "429", time.Hour},
		{429, "", `{"ok":false,"parameters":{"retry_after":7}}`, "429", 7 * time.Second},
	} {
		host, _ := serve(t, c.status, c.header, c.answer)
		err := send(t, "telegram+http://"+host+"/bot1:SECRET?chat_id=1", egress.Dialer{}, Message{Title: "x"})
		busy, isBusy := errors.AsType[*BusyError](err)
		if err == nil || !strings.Contains(err.Error(), c.want) || isBusy != (c.pause > 0) || (isBusy && busy.RetryAfter != c.pause) {
			t.Errorf("%+v: got %v, %+v", c, err, busy)
		}
	}
}

func TestEveryConnectionIsChecked(t *testing.T) {
	host, _ := serve(t, http.StatusOK, "", "")
	refused := errors.New("off limits")
	d := egress.Dialer{Check: func(string, netip.AddrPort) error { return refused }}
	for _, err := range []error{
		send(t, "http://"+host, d, Message{}), send(t, "smtp://"+host+"?to=a@b.c", d, Message{}), Ping(t.Context(), d, "http://"+host),
	} {
		if !errors.Is(err, refused) {
			t.Errorf("got %v, want the dialer's refusal", err)
		}
	}
}
