package main

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"sync/atomic"
)

// maxMB limits the size of one request, in MiB.
const maxMB = 1 << 20

// faults are the ways in which an instance misbehaves on request.
type faults struct {
	allowHarm bool
	unready   atomic.Bool
	unhealthy atomic.Bool

	mu    sync.Mutex // guards what follows
	eaten [][]byte
}

func (f *faults) register(mux *http.ServeMux) {
	mux.HandleFunc("/healthz", toggle(&f.unhealthy))
	mux.HandleFunc("/ready", toggle(&f.unready))
	mux.HandleFunc("/eat", f.harmful(withMB(f.eat)))
	mux.HandleFunc("/fill", f.harmful(withMB(fill)))
	mux.HandleFunc("/fork", f.harmful(forkHandler))
}

// harmful guards a path that can exhaust the whole machine, because the app has no login.
func (f *faults) harmful(next http.HandlerFunc) http.HandlerFunc {
	if f.allowHarm {
		return next
	}
	return func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, r.URL.Path+" is off, because it can exhaust the machine. To turn it on, set ALLOW_HARM=1 in the app's environment.",
			http.StatusForbidden)
	}
}

// toggle responds ok, or 503 between ?set=false and ?set=true.
func toggle(bad *atomic.Bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if s := r.FormValue("set"); s != "" {
			good, err := strconv.ParseBool(s)
			if err != nil {
				http.Error(w, fmt.Sprintf("set is %q, must be true or false", s), http.StatusBadRequest)
				return
			}
			bad.Store(!good)
			fmt.Fprintln(w, "noted")
			return
		}

		if bad.Load() {
			http.Error(w, "asked to say no", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}

// withMB parses ?mb=N.
func withMB(do func(mb int) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		mb, err := strconv.Atoi(r.FormValue("mb"))
		if err != nil || mb < 1 || mb > maxMB {
			http.Error(w, fmt.Sprintf("mb is %q, must be a number from 1 to %d", r.FormValue("mb"), maxMB), http.StatusBadRequest)
			return
		}
		if err := do(mb); err != nil {
			http.Error(w, err.Error(), http.StatusInsufficientStorage)
			return
		}
		fmt.Fprintf(w, "took %d MiB\n", mb)
	}
}

// eat allocates memory and keeps it.
func (f *faults) eat(mb int) error {
	for range mb {
		b := make([]byte, 1<<20)
		for i := 0; i < len(b); i += os.Getpagesize() {
			b[i] = 1
		}
		f.mu.Lock()
		f.eaten = append(f.eaten, b)
		f.mu.Unlock()
	}
	return nil
}

// fill writes a temporary file and keeps it.
func fill(mb int) error {
	f, err := os.CreateTemp("", "fill-")
	if err != nil {
		return err
	}
	defer f.Close()

	b := make([]byte, 1<<20)
	for range mb {
		if _, err := f.Write(b); err != nil {
			return err
		}
	}
	return f.Sync()
}

// forkHandler starts a fork bomb.
func forkHandler(w http.ResponseWriter, r *http.Request) {
	if err := startSelf(); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprintln(w, "forking")
}

// startSelf starts another process of the fork bomb.
func startSelf() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return exec.Command(self, "fork").Start()
}

// forkBomb starts processes that start processes, without end.
func forkBomb() {
	for {
		_ = startSelf() // fails at the process limit: try again
	}
}
