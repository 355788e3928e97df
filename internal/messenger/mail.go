package messenger

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/mail"
	"net/url"
	"slices"
	"strings"
	"unicode"

	gomail "github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"

	"lattice/internal/egress"
)

const maxRecipients = 10

// An envelope has the settings of an e-mail receiver. The addresses are bare, and in ASCII.
type envelope struct {
	from  string
	to    []string
	noTLS bool
}

func parseEnvelope(u *url.URL) (e envelope, err error) {
	query, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B")) // as in you+lab@example.com
	for name := range query {
		if name != "to" && name != "from" && (name != "tls" || query.Get(name) != "off" || u.Scheme == "smtps") {
			err = errors.ErrUnsupported
		}
	}
	if err != nil {
		return e, errors.New("the URL of a mail server can only have the options to=ADDRESS, from=ADDRESS and, for smtp://, tls=off")
	}

	lists := append(query["to"], strings.Trim(u.Path, "/"))
	e.to = strings.FieldsFunc(strings.Join(lists, ","), func(c rune) bool { return c == ',' })
	if len(e.to) == 0 || len(e.to) > maxRecipients {
		return e, fmt.Errorf("the URL needs 1 to %d recipients, as in smtp://mail.example.com?to=you@example.com", maxRecipients)
	}

	e.from = e.to[0]
	if isAddress(u.User.Username()) { // most providers accept no other sender
		e.from = u.User.Username()
	}
	e.from = cmp.Or(query.Get("from"), e.from)
	e.noTLS = query.Has("tls")
	if !isAddress(e.from) || slices.ContainsFunc(e.to, func(to string) bool { return !isAddress(to) }) {
		return e, errors.New("the sender and the recipients must be plain addresses, such as you@example.com")
	}
	return e, nil
}

func isAddress(text string) bool {
	a, err := mail.ParseAddress(text)
	isASCII := !strings.ContainsFunc(text, func(c rune) bool { return c > unicode.MaxASCII })
	return err == nil && a.Address == text && len(text) <= 254 && isASCII
}

// compose returns the e-mail for m.
func (e envelope) compose(m Message) (*gomail.Msg, error) {
	msg := gomail.NewMsg(gomail.WithNoDefaultUserAgent())
	if err := errors.Join(msg.FromFormat("Lattice", e.from), msg.To(e.to...)); err != nil {
		return nil, err
	}

	_, domain, _ := strings.Cut(e.from, "@")
	msg.SetMessageIDWithValue(rand.Text() + "@" + domain) // the default would reveal the brain's host name
	msg.SetGenHeader("Auto-Submitted", "auto-generated")
	msg.Subject(m.Title)
	msg.SetBodyString(gomail.TypeTextPlain, shorten(cmp.Or(m.Text, m.Title), 64<<10)+"\n")
	return msg, nil
}

// A limitedConn ends when a server has said far more than SMTP needs. The client would keep all of it in memory.
type limitedConn struct {
	net.Conn
	limited io.Reader
}

func (c limitedConn) Read(p []byte) (int, error) { return c.limited.Read(p) }

func (r Receiver) sendMail(ctx context.Context, d egress.Dialer, m Message) error {
	host, port := r.url.Hostname(), "25"
	if r.url.Scheme == "smtps" {
		port = "465"
	} else if r.url.User != nil {
		port = "587"
	}

	port = cmp.Or(r.url.Port(), port)
	raw, err := d.DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()

	var conn net.Conn = limitedConn{raw, io.LimitReader(raw, 1<<20)}
	if r.url.Scheme == "smtps" || port == "465" {
		conn = tls.Client(conn, &tls.Config{ServerName: host})
	}

	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return r.failure(ctx, err)
	}
	if err := r.converse(c, m); err != nil {
		return r.failure(ctx, err)
	}

	_ = c.Quit() // the server has accepted the message
	return nil
}

func (r Receiver) converse(c *smtp.Client, m Message) error {
	msg, err := r.mail.compose(m)
	if err != nil {
		return err
	}

	_, domain, _ := strings.Cut(r.mail.from, "@")
	if err := c.Hello(domain); err != nil { // many servers refuse the default, localhost
		return err
	}
	if err := r.logIn(c); err != nil {
		return err
	}

	// Unlike net/smtp, this client leaves the angle brackets to its caller.
	if err := c.Mail("<" + r.mail.from + ">"); err != nil {
		return fmt.Errorf("the mail server refused the sender %s: %w", r.mail.from, err)
	}
	for _, to := range r.mail.to {
		if err := c.Rcpt("<" + to + ">"); err != nil {
			return fmt.Errorf("the mail server refused the recipient %s: %w", to, err)
		}
	}

	w, err := c.Data()
	if err != nil {
		return fmt.Errorf("the mail server refused the message: %w", err)
	}
	_, err = msg.WriteTo(w)
	closeErr := w.Close()
	if err := cmp.Or(err, closeErr); err != nil {
		return fmt.Errorf("the mail server refused the message: %w", err)
	}
	return nil
}

// logIn starts TLS if offered, and sends the password, if any. Without a password, any certificate will do, as between
// mail servers (RFC 7435): somebody who could forge a certificate could also remove the offer.
func (r Receiver) logIn(c *smtp.Client) error {
	host := r.url.Hostname()
	user := r.url.User
	_, encrypted := c.TLSConnectionState()
	if offered, _ := c.Extension("STARTTLS"); offered && !encrypted && !r.mail.noTLS {
		if err := c.StartTLS(&tls.Config{ServerName: host, InsecureSkipVerify: user == nil}); err != nil {
			return fmt.Errorf("STARTTLS failed: %w", err)
		}
		encrypted = true
	}
	if user == nil {
		return nil
	}
	if !encrypted && !r.mail.noTLS && !slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, host) {
		return errors.New("the mail server offers no STARTTLS, so the password wasn't sent: use smtps://, or add tls=off to send it anyway")
	}

	password, _ := user.Password()
	auth := smtp.PlainAuth("", user.Username(), password, host, r.mail.noTLS)
	if _, offered := c.Extension("AUTH"); !slices.Contains(strings.Fields(offered), "PLAIN") { // such as Microsoft's
		auth = smtp.LoginAuth(user.Username(), password, host, r.mail.noTLS)
	}
	if err := c.Auth(auth); err != nil {
		return fmt.Errorf("the mail server refused the user name and password: %w", err)
	}
	return nil
}
