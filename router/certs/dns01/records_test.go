package dns01

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"

	"lattice/app"
	"lattice/app/wire"
	"lattice/test/acmetest"
	"lattice/test/tier"
)

const (
	value   = "-123456789012345678901234567890123456789012"
	bindKey = "key \"lattice\" {\n\talgorithm hmac-sha256;\n\tsecret \"" + acmetest.Secret + "\";\n};\n"
)

func start(t *testing.T, provider, credentials string, resolver acmetest.NameServer) *Records {
	r := New(Config{
		Provider: provider, Credentials: acmetest.WriteFile(t, credentials), Resolver: string(resolver), Log: slog.New(slog.DiscardHandler),
		Allowed: func(name string) bool { return !strings.Contains(name, "unrouted") },
	})
	t.Cleanup(func() { r.Run(t.Context()) }) // which is done by then
	return r
}

func do(r *Records, op wire.ACMEOperation, domain, value string) error {
	for {
		if resp, err := r.Do(context.Background(), wire.ACMERequest{Operation: op, Name: domain, Value: value}); !resp.Pending {
			return err
		}
	}
}

func startKnot(t *testing.T) acmetest.NameServer {
	return acmetest.StartNameServer(t, "example.com", map[string]string{
		"example.com": "_acme-challenge TXT other\n*.home CNAME dynamic.example.org.",
		"example.org": "_acme-challenge.shop CNAME shop.acme.example.com.\n_acme-challenge.loop CNAME _acme-challenge.loop\n" +
			"_acme-challenge.evil CNAME \\096reboot\\096.example.com.",
	})
}

func TestRecordsAtARealNameServer(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	knot := startKnot(t)
	provider := "rfc2136://" + string(knot)
	r := start(t, provider, bindKey, knot)
	places := map[string]string{
		"example.com":      "_acme-challenge.example.com",
		"home.example.com": "_acme-challenge.home.example.com", // not where the wildcard points to
		"shop.example.org": "shop.acme.example.com",
	}

	for domain := range places { // so that they wait together
		if _, err := r.job(record{domain, value}, true); err != nil {
			t.Fatal(err)
		}
	}

	for domain, name := range places {
		if err := do(r, wire.ACMEPresent, domain, value); err != nil || !slices.Contains(knot.TXT(name), value) {
			t.Errorf("%s: got %v, and %s has %q", domain, err, name, knot.TXT(name))
		}
		if domain == "example.com" {
			r := start(t, provider, "hmac-sha256:lattice:"+acmetest.Secret, knot) // the next leader
			if err := do(r, wire.ACMECleanUp, domain, value); err != nil || !slices.Equal(knot.TXT(name), []string{"other"}) {
				t.Errorf("after a failover: got %v and %q, want only the record that was there before", err, knot.TXT(name))
			}
		}
		if err := do(r, wire.ACMECleanUp, domain, value); err != nil || slices.Contains(knot.TXT(name), value) {
			t.Errorf("%s: got %v, or the record is still there", domain, err)
		}
	}
}

func TestRefusalsSayWhy(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	knot := startKnot(t)
	rfc := "rfc2136://" + string(knot)
	for _, c := range []struct{ provider, credentials, domain, value, want string }{
		{rfc, bindKey, "unrouted.example.com", value, "has no route"},
		{rfc, bindKey, "example.com", "v=spf1 +all", "malformed"},
		{rfc, bindKey, "a b.example.com", value, "malformed"},
		{rfc, bindKey, "example.org", value, "refused the update"},
		{rfc, bindKey, "example.net", value, "--acme-dns-resolver"},
		{rfc, bindKey, "loop.example.org", value, "form a loop"},
		{"exec:/bin/true", "", "evil.example.org", value, "not a host name"},
		{rfc, "hmac-sha256:lattice:SECRET00", "example.com", value, "BADSIG"},
		{rfc, "hmac-md5:lattice:SECRET00", "example.com", value, "must have a TSIG key"},
		{"cloudflare", "TOKEN=SECRET", "example.com", value, "nothing but an API token"},
		{"exec:/no/such/program", "", "example.com", value, "no such file"},
		{"", "", "example.com", value, "--acme-dns"},
	} {
		err := do(start(t, c.provider, c.credentials, knot), wire.ACMEPresent, c.domain, c.value)
		final := errors.Is(err, app.ErrInvalid) || (c.want == "has no route" && errors.Is(err, app.ErrForbidden))
		if !final || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "SECRET00") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// It isn't parallel, because a program can't be run while a child of another test has inherited it for writing.
func TestHook(t *testing.T) {
	tier.Integration(t)
	t.Setenv("LATTICE_TOKEN", "admin")
	knot := startKnot(t)
	calls := filepath.Join(t.TempDir(), "calls")
	program := acmetest.WriteFile(t, `#!/bin/sh
echo "$* $TOKEN$LATTICE_TOKEN" >>`+calls+`
case $2 in *.net.) echo "first" >&2; echo "$TOKEN is wrong" >&2; exit 3; esac`)
	r := start(t, "exec:"+program, "# comment\nTOKEN='s3 cret'\n", knot)
	_, err := r.job(record{"shop.example.org", value}, true)
	if err = errors.Join(err, do(r, wire.ACMECleanUp, "shop.example.org", value)); err != nil {
		t.Fatal(err)
	}

	got, _ := os.ReadFile(calls)
	if want := fmt.Sprintf("present %[1]s\ncleanup %[1]s\n", "shop.acme.example.com. "+value+" s3 cret"); string(got) != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if err := do(r, wire.ACMEPresent, "example.net", value); err == nil || !strings.HasSuffix(err.Error(), "exit status 3: ... is wrong") {
		t.Errorf("got %v, want the last line without the secret", err)
	}
}

type redirect struct{ host string }

func (r redirect) Do(req *http.Request) (*http.Response, error) {
	req.URL.Scheme = "http"
	req.URL.Host = r.host
	return http.DefaultClient.Do(req)
}

// Cloudflare can't run here. This only shows what the library makes of our token, zone and record.
func TestCloudflareRequests(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	requests := make(chan string, 10)
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		requests <- fmt.Sprint(req.Header.Get("Authorization"), " ", req.RequestURI, " ", string(body))
		if req.Method == http.MethodGet {
			body = []byte(`[{"id": "z", "name": "example.com"}]`)
		}
		fmt.Fprintf(w, `{"success": true, "result": %s}`, body)
	}))
	defer api.Close()

	p, err := Config{Provider: "cloudflare", Credentials: acmetest.WriteFile(t, "t0ken\n")}.open()
	if err != nil {
		t.Fatal(err)
	}

	p.(*cloudflare.Provider).HTTPClient = redirect{api.Listener.Addr().String()}
	if _, err = p.AppendRecords(t.Context(), "example.com.", []libdns.Record{libdns.TXT{Name: "_acme-challenge", Text: value}}); err != nil {
		t.Fatal(err)
	}
	if zone, record := <-requests, <-requests; !strings.HasPrefix(zone, "Bearer t0ken /client/v4/zones?name=example.com") ||
		!strings.Contains(record, "/zones/z/dns_records") || !strings.Contains(record, value) {
		t.Errorf("got %q and %q", zone, record)
	}
}

func FuzzParseKey(f *testing.F) {
	tier.Integration(f)
	want := tsigKey{"hmac-sha256.", "lattice.", acmetest.Secret}
	for _, text := range []string{bindKey, "# hmac-sha256:Lattice:" + acmetest.Secret + "\nkey:\n  - id: Lattice\n"} {
		if got, ok := parseKey(text); !ok || got != want {
			f.Errorf("%s: got %v", text, got)
		}
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		if k, ok := parseKey(text); ok && !strings.Contains(text, k.secret) {
			t.Errorf("%q: got %v", text, k)
		}
	})
}
