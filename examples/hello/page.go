package main

import (
	_ "embed"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

// pageHTML has ${placeholders}. Package html/template would add megabytes to an app that is part of every lattice binary.
//
//go:embed page.html
var pageHTML string

// maxForm limits the body of a request to sign, in bytes.
const maxForm = 8 << 10

// fromBrowser reports whether the client asks for HTML. All others get plain text.
func fromBrowser(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }

func (in instance) readGuestbook(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	if fromBrowser(r) {
		in.showPage(w, r, http.StatusOK, nil)
		return
	}

	all, err := in.guestbook.entries()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}

	setPlainText(w)
	if len(all) == 0 {
		fmt.Fprintln(w, "Nobody has signed yet.")
	}
	for _, e := range all {
		fmt.Fprintf(w, "%s: %s\n", e.Name, e.Message)
	}
}

func (in instance) signGuestbook(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	status, err := in.saveForm(r)

	switch browser := fromBrowser(r); {
	case browser && err == nil && in.guestbook.onVolume: // without a volume, a redirect may reach an instance that lacks the entry
		w.Header().Set("Location", "./")
		w.WriteHeader(http.StatusSeeOther)
	case browser:
		in.showPage(w, r, status, err)
	case err != nil:
		http.Error(w, err.Error(), status)
	default:
		fmt.Fprintln(w, "Thanks for signing!", in.guestbook.storageNote())
	}
}

// saveForm adds the request's entry to the guestbook, and returns the status of the response.
func (in instance) saveForm(r *http.Request) (status int, err error) {
	if err := r.ParseForm(); err != nil {
		return http.StatusBadRequest, fmt.Errorf("can't read the form: %w", err)
	}

	e, err := newEntry(r.PostForm.Get("name"), r.PostForm.Get("message"), time.Now())
	if err != nil {
		return http.StatusBadRequest, err
	}

	switch err := in.guestbook.sign(e); {
	case errors.Is(err, errFull):
		return http.StatusConflict, err
	case err != nil:
		fmt.Fprintln(os.Stderr, "hello-app: can't save an entry:", err)
		return http.StatusInternalServerError, fmt.Errorf("can't save the entry: %w", err)
	}
	return http.StatusOK, nil
}

// storageNote tells visitors how long their entries last.
func (g *guestbook) storageNote() string {
	if g.onVolume {
		return "Entries are kept on a volume."
	}
	return "Each instance has its own entries, and loses them when it's replaced. To keep them, mount a shared volume at " + volumePath + "."
}

// showPage responds with the greeting and the guestbook. If there is a problem, the form keeps what the visitor typed.
func (in instance) showPage(w http.ResponseWriter, r *http.Request, status int, problem error) {
	all, err := in.guestbook.entries()
	if err != nil {
		status, problem = http.StatusInternalServerError, err
	}

	texts := map[string]string{
		"host":       r.Host,
		"app":        in.name,
		"instance":   "Instance " + in.index,
		"uptime":     time.Since(in.start).Round(time.Second).String(),
		"count":      countEntries(len(all)),
		"storage":    in.guestbook.storageNote(),
		"maxName":    strconv.Itoa(maxName),
		"maxMessage": strconv.Itoa(maxMessage),
	}
	if in.guid == unknownGUID { // a Compose service is told neither its name nor its index
		texts["app"] = "Lattice"
		texts["instance"] = "This instance"
	}
	if problem != nil {
		texts["problem"] = problem.Error()
		texts["name"] = r.PostForm.Get("name")
		texts["message"] = r.PostForm.Get("message")
	}

	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; img-src data:; form-action 'self'")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	io.WriteString(w, os.Expand(pageHTML, func(placeholder string) string {
		if placeholder == "entries" {
			return entriesHTML(all)
		}
		return html.EscapeString(texts[placeholder])
	}))
}

func entriesHTML(all []entry) string {
	var b strings.Builder
	for _, e := range all {
		fmt.Fprintf(&b, `<li><b dir="auto">%s</b> <small>%s</small><p dir="auto">%s</p></li>`,
			html.EscapeString(e.Name), e.Time.Format("2 Jan 2006, 15:04 MST"), html.EscapeString(e.Message))
	}
	return b.String()
}

// setPlainText keeps browsers from taking a response for HTML, whatever it starts with.
func setPlainText(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
}
