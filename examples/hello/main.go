// Command hello is the sample app: a small web server that says which instance responds, and so makes load balancing,
// restarts and logs visible. Its guestbook does the same for volumes and forks.
//
//	/          greeting; a browser also gets the guestbook
//	/guestbook the entries, which are kept in /data if it exists; POST name and message to add one
//	/index     the index of the instance
//	/port      the listening port
//	/env       the environment with secrets masked, NAME=value a line; ?json=true as JSON
//	/exit      responds and exits with code 1, or ?code=N
//	/healthz   health check: ok, or 503 between ?set=false and ?set=true
//	/ready     readiness check, likewise
//
// These paths simulate misbehaving apps, and need ALLOW_HARM=1 in the environment:
//
//	/eat?mb=N   allocates and holds memory
//	/fill?mb=N  writes a file of this size
//	/fork       starts a fork bomb
//
// `hello task` runs as a task instead: see hello task -h. `hello erase` empties the guestbook.
//
// With IGNORE_TERM=1 in the environment, hello ignores SIGTERM.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// stopGrace is how long open requests may take when the app stops.
const stopGrace = 5 * time.Second

// unknownGUID stands in for the GUID if the environment has none.
const unknownGUID = "unknown"

func main() {
	if len(os.Args) == 2 && os.Args[1] == "fork" {
		forkBomb()
	}
	if len(os.Args) == 2 && os.Args[1] == "erase" {
		os.Exit(runErase(openGuestbook(volumePath), os.Stdout, os.Stderr))
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	if os.Getenv("IGNORE_TERM") != "" {
		ctx = context.WithoutCancel(ctx)
	}
	if len(os.Args) > 1 && os.Args[1] == "task" {
		os.Exit(runTask(ctx, os.Args[2:], os.Stdout))
	}
	os.Exit(serve(ctx, fromEnv(os.Getenv)))
}

// fromEnv reads what the platform tells the app about this instance.
func fromEnv(getenv func(string) string) instance {
	or := func(names ...string) string {
		for _, n := range names {
			if v := getenv(n); v != "" {
				return v
			}
		}
		return ""
	}

	h := instance{
		name:      "hello",
		index:     or("INSTANCE_INDEX", "CF_INSTANCE_INDEX"),
		guid:      or("INSTANCE_GUID", "CF_INSTANCE_GUID"),
		port:      or("PORT"),
		start:     time.Now(),
		exit:      make(chan int, 1),
		faults:    &faults{allowHarm: getenv("ALLOW_HARM") == "1"},
		guestbook: openGuestbook(volumePath),
	}

	var vcap struct {
		Name string `json:"application_name"`
	}
	if json.Unmarshal([]byte(getenv("VCAP_APPLICATION")), &vcap) == nil && vcap.Name != "" {
		h.name = vcap.Name
	}
	if h.index == "" {
		h.index = "0"
	}
	if h.guid == "" {
		h.guid = unknownGUID
	}
	if h.port == "" {
		h.port = "8080"
	}
	return h
}

// serve runs the web server until ctx ends or /exit is called, and returns the exit code.
func serve(ctx context.Context, h instance) int {
	ln, err := net.Listen("tcp", ":"+h.port)
	if err != nil {
		fmt.Fprintln(os.Stderr, "hello-app:", err)
		return 1
	}

	fmt.Printf("hello-app: %s, index %s, listens on port %s\n", h.name, h.index, h.port)
	srv := &http.Server{Handler: h.handler(), ReadHeaderTimeout: 10 * time.Second}
	ended := make(chan error, 1)
	go func() { ended <- srv.Serve(ln) }()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()

	for {
		select {
		case <-tick.C:
			fmt.Printf("hello-app: says hello, index %s, uptime %v\n", h.index, time.Since(h.start).Round(time.Second))
		case err := <-ended:
			fmt.Fprintln(os.Stderr, "hello-app:", err)
			return 1
		case code := <-h.exit:
			fmt.Fprintf(os.Stderr, "hello-app: asked to exit with code %d\n", code)
			shutdown(srv)
			return code
		case <-ctx.Done():
			fmt.Println("hello-app: says goodbye")
			shutdown(srv)
			return 0
		}
	}
}

// shutdown waits for open requests to finish.
func shutdown(srv *http.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), stopGrace)
	defer cancel()
	if err := srv.Shutdown(ctx); errors.Is(err, context.DeadlineExceeded) {
		fmt.Fprintln(os.Stderr, "hello-app: cancelled requests that took too long")
	}
}
