package peer

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// Handler wraps the API's handler h for a term, so that clients can switch between brains: responses list all brains if
// the client may need another one, and api.LeaderPath answers.
func (p *Ports) Handler(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A removed brain passes connections on until it has stopped. Its clients then need the address of the only brain.
		_, isPassed := r.Context().Value(http.LocalAddrContextKey).(standbyAddr)
		if all, _ := p.cfg.Brains(); len(all) > 1 || isPassed {
			var addresses []string
			for _, b := range all {
				if b.Name == p.cfg.Name {
					addresses = slices.Insert(addresses, 0, b.API)
				} else if b.API != "" {
					addresses = append(addresses, b.API)
				}
			}
			w.Header().Set(api.BrainsHeader, strings.Join(addresses, ", "))
		}

		if r.URL.Path == api.LeaderPath {
			w.Header().Set("Cache-Control", "no-store")
			w.WriteHeader(http.StatusNoContent)
			return
		}
		h.ServeHTTP(w, r)
	})
}

func (p *Ports) whyNoLeader() string {
	all, _ := p.cfg.Brains()
	return whyNoLeader(p.cfg.Name, all)
}

// whyNoLeader says in a sentence why the brain self can't serve a client, and what to do.
func whyNoLeader(self string, all []app.Brain) string {
	var missing []string
	voters := 0
	for _, b := range all {
		if b.Role == app.BrainLearner {
			continue
		}
		voters++
		if !b.Healthy && b.Name != self {
			missing = append(missing, fmt.Sprintf("%s (%s)", b.Name, b.API))
		}
	}

	switch leader := app.LeaderOf(all); {
	case leader.Name == self:
		return fmt.Sprintf("the brain %s is just beginning or ending its term as the leader: try again, and if this persists, read its log", self)
	case leader.Name != "":
		return fmt.Sprintf("the brain %s can't reach the leader, %s, at %s: check that it is running and that no firewall blocks this port",
			self, leader.Name, leader.API)
	case 2*len(missing) < voters || len(missing) == 0:
		return "the brains have no leader yet, so nothing can be changed, but apps keep running: try again, and if this persists, " +
			"read the log of " + self
	}

	return fmt.Sprintf("the brains have no majority, because %s can't reach %s, so nothing can be changed, but apps keep running: "+
		"start or reconnect the missing machines, or if they are lost for good, run `sudo lattice brain recover` on %[1]s",
		self, strings.Join(missing, " and "))
}

// Refuse responds on behalf of a brain that has just lost the leadership.
func (p *Ports) Refuse(w http.ResponseWriter, r *http.Request) { p.refuse(w, r, api.NoLeaderNow) }

// refuse says that there is no leader, in the format that the client expects.
func (p *Ports) refuse(w http.ResponseWriter, r *http.Request, since string) {
	why := p.whyNoLeader()
	type object = map[string]any
	var body any
	switch first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/"); {
	case first == "api", r.URL.Path == api.LeaderPath:
		body = api.NewErrorBody(api.Errorf(app.ErrNoLeader, "%s", why))
	case first == "v2": // the registry
		body = object{"errors": []object{{"code": "UNAVAILABLE", "message": why}}}
	case !strings.Contains(r.Header.Get("Accept"), "text/html"): // cf and its login server
		body = object{
			"errors": []object{{"code": 10015, "title": "CF-ServiceUnavailable", "detail": why}},
			"error":  "temporarily_unavailable", "error_description": why,
		}
	}

	h := w.Header()
	h.Set("Connection", "close") // the next connection may find a leader
	h.Set("Cache-Control", "no-store")
	h.Set("Retry-After", "1")
	h.Set(api.NoLeaderHeader, since)
	h.Set("Content-Type", "application/json")
	if body == nil {
		h.Set("Content-Type", "text/html; charset=utf-8")
	}

	w.WriteHeader(http.StatusServiceUnavailable)
	if body == nil {
		text := html.EscapeString(strings.ToUpper(why[:1]) + why[1:])
		fmt.Fprintf(w, noLeaderPage, strings.Replace(strings.Replace(text, "`", "<code>", 1), "`", "</code>", 1))
		return
	}
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has gone
}

const noLeaderPage = `<!doctype html>
<html lang="en"><meta name="viewport" content="width=device-width"><meta name="color-scheme" content="light dark">
<meta http-equiv="refresh" content="3"><title>No leader · Lattice</title>
<body style="font: 1rem/1.5 system-ui, sans-serif; max-width: 40rem; margin: 4rem auto; padding: 0 1rem">
<h1>The cluster has no leader</h1><p>%s.</p><p>This page reloads by itself.</p>
`

// refuseSSH ends an SSH connection before its key exchange, with a message that clients print (RFC 4253, 6 and 11.1).
func refuseSSH(c net.Conn, why string) {
	const (
		disconnect          = 1
		serviceNotAvailable = 7
		blockSize           = 8
		minPadding          = 4
	)

	be := binary.BigEndian
	payload := be.AppendUint32([]byte{disconnect}, serviceNotAvailable)
	payload = append(be.AppendUint32(payload, uint32(len(why))), why...)
	payload = be.AppendUint32(payload, 0) // no language
	padding := minPadding + blockSize - (4+1+len(payload)+minPadding)%blockSize
	out := be.AppendUint32([]byte("SSH-2.0-lattice\r\n"), uint32(1+len(payload)+padding))
	out = slices.Concat(out, []byte{byte(padding)}, payload, make([]byte, padding))
	_ = c.SetDeadline(time.Now().Add(2 * time.Second))
	if _, err := c.Write(out); err == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(c, 64<<10)) // closing with unread data would reset the connection, and lose the message
	}
}
