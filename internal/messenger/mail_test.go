package messenger

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/http/httptest"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"lattice/internal/egress"
	"lattice/test/tier"
)

// startMailServers returns the addresses of the servers of testdata/smtpd.py, by name.
func startMailServers(t *testing.T, dir string) (servers map[string]string) {
	t.Helper()
	if exec.Command("/usr/bin/python3", "-c", "import aiosmtpd").Run() != nil {
		t.Skip("needs the Debian package python3-aiosmtpd")
	}

	web := httptest.NewTLSServer(nil) // for its certificate, which is always the same
	web.Close()
	key, err := x509.MarshalPKCS8PrivateKey(web.TLS.Certificates[0].PrivateKey)
	must(t, err)
	trusted := filepath.Join(dir, "trusted.pem")
	untrusted := filepath.Join(dir, "untrusted.pem")
	must(t, os.WriteFile(trusted, append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), 0o600))
	t.Setenv("SSL_CERT_FILE", trusted)
	must(t, exec.Command("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=mail",
		"-keyout", untrusted, "-out", untrusted).Run())

	cmd := exec.Command("/usr/bin/python3", "testdata/smtpd.py", dir)
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	must(t, cmd.Start())
	t.Cleanup(func() { in.Close(); cmd.Wait() })
	must(t, json.NewDecoder(out).Decode(&servers))
	return servers
}

func TestMailReachesARealServer(t *testing.T) {
	tier.Integration(t)
	dir := t.TempDir()
	servers := startMailServers(t, dir)
	const ann = "ann%40example.com:s3cret%2F%23@"
	m := Message{Title: "wëb is down\r\nBcc: eve@example.com " + strings.Repeat("ü", 70), Text: "a\n.\nQUIT\n" + strings.Repeat("ä", 2000)}

	for i, c := range []struct{ prefix, server, options, want string }{
		{"smtp://", "plain", "&from=lab@example.com", "lab@example.com tls=False login=False"},
		{"smtp://" + ann, "plain", "", "offers no STARTTLS"},
		{"smtp://" + ann, "plain", "&tls=off", "ann@example.com tls=False login=True"},
		{"smtp://" + ann, "starttls", "", "ann@example.com tls=True login=True"},
		{"smtp://" + ann, "login", "", "tls=True login=True"},
		{"smtps://" + ann, "smtps", "", "tls=True login=True"},
		{"smtp://", "untrusted", "", "tls=True login=False"},
		{"smtp://" + ann, "untrusted", "", "failed to verify certificate"},
		{"smtp://ann:s3cret@", "starttls", "", "refused the user name and password: 535"},
		{"smtp://", "starttls", "", "refused the sender"},
		{"smtp://", "plain", ",nobody@example.com", "refused the recipient nobody@example.com: 550"},
	} {
		to := fmt.Sprintf("you+%d@example.com", i)
		r, err := Parse(c.prefix + servers[c.server] + "?to=" + to + c.options)
		must(t, err)

		if err := r.Send(t.Context(), egress.Dialer{}, m); err != nil {
			if !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("%+v: %v", c, err)
			}
			continue
		}

		data, err := os.ReadFile(filepath.Join(dir, to+".eml"))
		must(t, err)
		got, err := mail.ReadMessage(strings.NewReader(string(data)))
		must(t, err)
		subject, _ := new(mime.WordDecoder).DecodeHeader(got.Header.Get("Subject"))
		body, _ := io.ReadAll(quotedprintable.NewReader(got.Body))
		if !strings.Contains(got.Header.Get("Session"), c.want) || got.Header.Get("Bcc") != "" || got.Header.Get("To") != "<"+to+">" ||
			subject != strings.ReplaceAll(m.Title, "\r\n", " ") || strings.ReplaceAll(string(body), "\r", "") != m.Text+"\n" {
			t.Errorf("%+v: got\n%.900s", c, data)
		}
	}
}
