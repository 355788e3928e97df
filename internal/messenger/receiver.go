// Package messenger delivers a short message to a webhook, by e-mail, or to ntfy, Slack, Discord or Telegram. A URL
// selects the destination and the format. The URL is a secret, so no error or String contains the password, path or
// query.
//
// Begin reading at Parse and Receiver.Send. Queues and retries are up to the caller.
package messenger

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"lattice/internal/egress"
	"lattice/internal/lazy"
	"lattice/internal/printable"
)

// Help lists the forms of URLs, for the help of a command.
const Help = `  webhook   https://example.com/any/path
  e-mail    'smtp://USER:PASSWORD@mail.example.com:587?to=you@example.com'
  ntfy      https://ntfy.sh/TOPIC, or ntfy://HOST/TOPIC for your own server
  Slack     https://hooks.slack.com/services/...
  Discord   https://discord.com/api/webhooks/...
  Telegram  'https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT'`

const (
	kindWebhook  = "webhook"
	kindEmail    = "email"
	kindNtfy     = "ntfy"
	kindSlack    = "slack"
	kindDiscord  = "discord"
	kindTelegram = "telegram"

	maxURLBytes = 2000
	sendTimeout = 30 * time.Second
)

// A Message is plain text, and may be untrusted: no receiver interprets the text as markup, mentions or headers. Text
// that is too long for a service is shortened in the middle.
type Message struct {
	Title    string // a single line
	Text     string // may have several lines
	Resolved bool   // the message says that a problem is over
	JSON     any    // an object with more fields for a webhook, besides title and text; may be nil
}

// A Receiver is a destination for messages. Use Parse to create a Receiver.
type Receiver struct {
	kind string
	url  url.URL // with the scheme http, https, smtp or smtps
	mail envelope
}

var (
	ntfyPath     = lazy.Regexp(`/[-_A-Za-z0-9]{1,64}$`)
	discordHost  = lazy.Regexp(`^((ptb|canary)\.)?discord(app)?\.com$`)
	telegramPath = lazy.Regexp(`/bot[0-9]+:[-_A-Za-z0-9]+/sendMessage$`)
)

// Parse reads a URL in any of the forms listed in Help. A scheme such as slack+https or ntfy+http chooses the format
// for any host.
func Parse(raw string) (Receiver, error) {
	u, err := url.Parse(strings.TrimSpace(raw))
	switch {
	case len(raw) > maxURLBytes:
		return Receiver{}, fmt.Errorf("the URL is longer than %d bytes", maxURLBytes)
	case err == nil && u.Scheme == "mailto":
		return Receiver{}, errors.New("e-mail needs a mail server: use a URL like smtp://USER:PASSWORD@mail.example.com:587?to=you@example.com")
	case err != nil || u.Hostname() == "" || u.Fragment != "":
		return Receiver{}, errors.New("that is not a valid URL: use one like https://example.com/hook, " +
			"and write the characters #, /, ? and % in a password as %23, %2F, %3F and %25")
	}

	r := Receiver{url: *u}
	r.kind, r.url.Scheme = kindOf(u)
	switch r.kind {
	case "":
		err = errors.New("the URL must begin with https://, http://, smtp://, smtps:// or ntfy://")
	case kindEmail:
		r.mail, err = parseEnvelope(u)
	case kindNtfy:
		r.url.Path = strings.TrimSuffix(u.Path, "/")
		if !ntfyPath().MatchString(r.url.Path) {
			err = errors.New("the URL of ntfy must end with a topic of up to 64 letters, digits, - and _, as in https://ntfy.sh/TOPIC")
		}
	case kindTelegram:
		r.url.Path = strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), "/sendMessage") + "/sendMessage"
		if !telegramPath().MatchString(r.url.Path) || u.Query().Get("chat_id") == "" {
			err = errors.New("the URL needs a bot's token and a chat, as in https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT")
		}
	}
	if err != nil {
		return Receiver{}, err
	}
	return r, nil
}

// kindOf returns the kind of a URL, or "", and the protocol to speak.
func kindOf(u *url.URL) (kind, scheme string) {
	kind, scheme, explicit := strings.Cut(u.Scheme, "+")
	if !explicit {
		scheme = u.Scheme
	}

	switch host := strings.ToLower(u.Hostname()); {
	case u.Scheme == "smtp" || u.Scheme == "smtps":
		return kindEmail, scheme
	case u.Scheme == kindNtfy:
		return kindNtfy, "https"
	case scheme != "http" && scheme != "https":
		return "", ""
	case explicit && slices.Contains([]string{kindWebhook, kindNtfy, kindSlack, kindDiscord, kindTelegram}, kind):
		return kind, scheme
	case explicit:
		return "", ""
	case strings.HasPrefix(host, "ntfy."):
		return kindNtfy, scheme
	case host == "hooks.slack.com" && strings.HasPrefix(u.Path, "/services/"),
		discordHost().MatchString(host) && strings.HasSuffix(u.Path, "/slack"):
		return kindSlack, scheme
	case discordHost().MatchString(host):
		return kindDiscord, scheme
	case host == "api.telegram.org":
		return kindTelegram, scheme
	}

	return kindWebhook, scheme
}

// Kind returns webhook, email, ntfy, slack, discord or telegram.
func (r Receiver) Kind() string { return r.kind }

// String returns the URL without the parts that could be secret.
func (r Receiver) String() string {
	server := r.url.Scheme + "://" + r.url.Host
	switch {
	case r.kind == kindEmail:
		return server + "?to=" + strings.Join(r.mail.to, ",")
	case len(r.url.Path) > 1 || r.url.RawQuery != "":
		return server + "/..."
	}
	return server
}

// Redact returns a URL without the parts that could be secret, even if the URL is invalid.
func Redact(raw string) string {
	r, err := Parse(raw)
	if err != nil {
		return "(invalid URL)"
	}
	return r.String()
}

// Send makes a single attempt to deliver m, for at most 30 seconds. The error is a *BusyError if the receiver asks for
// a pause.
func (r Receiver) Send(ctx context.Context, d egress.Dialer, m Message) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()

	m.Title = shorten(oneLine(m.Title), 200)
	m.Text = strings.TrimSpace(printable.Text(m.Text))
	if r.kind == kindEmail {
		return r.sendMail(ctx, d, m)
	}

	req, err := r.request(m)
	if err != nil {
		return err
	}
	return r.do(ctx, d, req)
}

// quote returns a server's response as a short line, without the parts of the URL that the server may have repeated.
func (r Receiver) quote(text string) string {
	password, _ := r.url.User.Password()
	var secrets []string
	if r.kind != kindEmail {
		secrets = append(strings.Split(r.url.Path, "/"), strings.Split(r.url.EscapedPath(), "/")...)
		secrets = append(secrets, r.url.User.Username(), r.url.RawQuery)
		for _, values := range r.url.Query() {
			secrets = append(secrets, values...)
		}
		secrets = slices.DeleteFunc(secrets, func(s string) bool { return len(s) < 4 })
	}

	if password != "" {
		secrets = append(secrets, password)
	}
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) }) // one may contain another
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, "...")
	}
	return shorten(oneLine(text), 300)
}

func oneLine(text string) string { return strings.Join(strings.Fields(printable.Text(text)), " ") }

// shorten cuts the middle out of a text with more than limit bytes, because the end has the advice. No service counts
// more characters than there are bytes.
func shorten(text string, limit int) string {
	const gap = " [...] "
	if len(text) <= limit {
		return text
	}

	half := (limit - len(gap)) / 2
	head, tail := half, len(text)-half
	for head > 0 && !utf8.RuneStart(text[head]) {
		head--
	}

	for tail < len(text) && !utf8.RuneStart(text[tail]) {
		tail++
	}
	return text[:head] + gap + text[tail:]
}
