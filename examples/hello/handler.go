package main

import (
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// An instance is what the app knows about itself.
type instance struct {
	name, index, guid, port string

	start     time.Time
	exit      chan int // receives the exit code of /exit
	faults    *faults
	guestbook *guestbook
}

func (in instance) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/{$}", in.greet)
	mux.HandleFunc("GET /guestbook", in.readGuestbook)
	mux.Handle("POST /guestbook", http.NewCrossOriginProtection().Handler(http.HandlerFunc(in.signGuestbook)))
	mux.HandleFunc("/index", textHandler(in.index))
	mux.HandleFunc("/port", textHandler(in.port))
	mux.HandleFunc("/env", envHandler)
	mux.HandleFunc("/exit", in.exitHandler)
	in.faults.register(mux)
	return printRequests(mux)
}

func (in instance) greet(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	if fromBrowser(r) {
		in.showPage(w, r, http.StatusOK, nil)
		return
	}

	fmt.Fprintf(w, "Hello from %s!\n\nThis is instance %s (%s).\nIt has been up for %v.\n",
		in.name, in.index, in.guid, time.Since(in.start).Round(time.Second))
}

// exitHandler responds before the process exits: the main loop receives the code and lets
// this request finish.
func (in instance) exitHandler(w http.ResponseWriter, r *http.Request) {
	code := 1
	if s := r.FormValue("code"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil || n < 0 || n > 255 {
			http.Error(w, fmt.Sprintf("code is %q, must be a number from 0 to 255", s), http.StatusBadRequest)
			return
		}
		code = n
	}

	w.Header().Set("Connection", "close")
	fmt.Fprintf(w, "Goodbye from %s, instance %s, with exit code %d.\n", in.name, in.index, code)
	select {
	case in.exit <- code:
	default: // already exiting
	}
}

// textHandler responds with one line of text.
func textHandler(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, text) }
}

// printRequests logs each request when it is finished, except health checks.
func printRequests(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		start := time.Now()
		rec := &statusRecorder{w, http.StatusOK}
		next.ServeHTTP(rec, r)
		if r.URL.Path != "/healthz" && r.URL.Path != "/ready" {
			fmt.Printf("%s %s %d %v\n", r.Method, r.URL.Path, rec.status, time.Since(start).Round(time.Microsecond))
		}
	})
}

// A statusRecorder remembers the status code of a response.
type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (r *statusRecorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}
