package messenger

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"
	"time"

	"lattice/internal/egress"
	"lattice/internal/retryafter"
)

// A BusyError says that a receiver gets too many messages.
type BusyError struct {
	RetryAfter time.Duration // up to an hour; 0 if the receiver didn't say
}

func (*BusyError) Error() string { return "it answered 429 Too Many Requests" }

// Ping sends a GET request to an HTTP or HTTPS URL, as a heartbeat for a monitoring service.
func Ping(ctx context.Context, d egress.Dialer, raw string) error {
	u, err := url.Parse(strings.TrimSpace(raw))
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") {
		return errors.New("the URL of a heartbeat must be valid, and begin with https:// or http://")
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return Receiver{kind: kindWebhook, url: *u}.do(ctx, d, &http.Request{Method: http.MethodGet, URL: u, Header: http.Header{}})
}

type object = map[string]any

// request returns the request that delivers m.
func (r Receiver) request(m Message) (*http.Request, error) {
	to := r.url
	body := object{}
	whole := strings.TrimSpace(m.Title + "\n" + m.Text)
	switch r.kind {
	case kindWebhook:
		body = object{"title": m.Title, "text": m.Text}
		more, err := json.Marshal(m.JSON)
		var fields map[string]json.RawMessage
		if err != nil {
			return nil, fmt.Errorf("encode the message: %w", err)
		}
		if err := json.Unmarshal(more, &fields); err != nil {
			return nil, fmt.Errorf("encode the message: %w", err)
		}
		for name, value := range fields {
			body[name] = value
		}
	case kindNtfy: // which turns a message of more than 4096 bytes into an attachment, and limits the JSON to twice as much
		body = object{"title": m.Title, "message": shorten(cmp.Or(m.Text, m.Title), 3500), "priority": 4, "tags": []string{"warning"}}
		if m.Resolved {
			body["priority"] = 3
			body["tags"] = []string{"white_check_mark"}
		}
		to.Path, body["topic"] = path.Split(to.Path)
	case kindSlack:
		escape := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
		body = object{"text": escape.Replace(codeBlock(whole, 3500)), "unfurl_links": false, "unfurl_media": false}
	case kindDiscord:
		body = object{"content": codeBlock(whole, 2000), "allowed_mentions": object{"parse": []string{}}}
		query := to.Query()
		query.Set("wait", "true") // otherwise, Discord doesn't report a failure to save the message
		to.RawQuery = query.Encode()
	case kindTelegram: // the text is plain without a parse_mode
		body = object{"chat_id": to.Query().Get("chat_id"), "text": shorten(whole, 4096), "link_preview_options": object{"is_disabled": true}}
		if thread, err := strconv.Atoi(to.Query().Get("message_thread_id")); err == nil {
			body["message_thread_id"] = thread
		}
		to.RawQuery = ""
	}

	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(body); err != nil {
		return nil, fmt.Errorf("encode the message: %w", err)
	}

	return &http.Request{
		Method:        http.MethodPost,
		URL:           &to,
		Header:        http.Header{"Content-Type": {"application/json"}},
		Body:          io.NopCloser(&data),
		ContentLength: int64(data.Len()),
	}, nil
}

// codeBlock returns Markdown of at most limit bytes that shows text as it is, so that commands can be copied.
func codeBlock(text string, limit int) string {
	const fence = "```"
	return fence + "\n" + shorten(strings.ReplaceAll(text, fence, "'''"), limit-2*len(fence)-2) + "\n" + fence
}

// do sends a request without following redirects, since most redirects turn a POST into a GET that seems to succeed.
func (r Receiver) do(ctx context.Context, d egress.Dialer, req *http.Request) error {
	req.Header.Set("User-Agent", "Lattice")
	if user := r.url.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}

	resp, err := d.Transport(func(t *http.Transport) {
		t.DisableKeepAlives = true
		t.MaxResponseHeaderBytes = 64 << 10
	}).RoundTrip(req.WithContext(ctx))
	if err != nil {
		return r.failure(ctx, err)
	}
	defer resp.Body.Close()

	body, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10)) // only for errors
	answer := fmt.Sprintf("it answered %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	switch {
	case resp.StatusCode/100 == 2:
		return nil
	case resp.StatusCode == http.StatusTooManyRequests:
		return &BusyError{retryAfter(resp.Header.Get("Retry-After"), body, time.Now())}
	case resp.StatusCode/100 == 3:
		return fmt.Errorf("%s: use the URL that it redirects to", answer)
	case r.kind == kindWebhook || len(body) == 0 || body[0] == '<':
		return errors.New(answer)
	}

	return fmt.Errorf("%s: %s", answer, r.quote(string(body)))
}

// failure returns the error of a connection, which may quote the server, without secrets.
func (r Receiver) failure(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return errors.New("it didn't answer in time")
	}
	if text := r.quote(err.Error()); text != err.Error() {
		return errors.New(text)
	}
	return err
}

// retryAfter returns the pause that the header asks for, or else the body, as Telegram's does.
func retryAfter(header string, body []byte, now time.Time) time.Duration {
	if pause, _ := retryafter.Parse(header, now); pause > 0 {
		return min(pause, time.Hour)
	}

	var answer struct {
		Parameters struct {
			RetryAfter float64 `json:"retry_after"`
		}
	}
	_ = json.Unmarshal(body, &answer) // most have no such body
	return time.Duration(min(max(answer.Parameters.RetryAfter, 0), time.Hour.Seconds()) * float64(time.Second))
}
