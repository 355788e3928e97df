package fakehost

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/logship"
)

// A Program is what a container runs, and returns its exit code. It must return
// soon after Killed is closed.
type Program func(*Process) int

// Programs is a set of programs that hosts can share. The zero value has serve, exit and sleep.
type Programs struct {
	added sync.Map // Program by name
}

// Add makes a program available in all containers, in place of any other with that name.
func (ps *Programs) Add(name string, p Program) { ps.added.Store(name, p) }

func (ps *Programs) find(name string) (Program, bool) {
	if p, ok := ps.added.Load(name); ok {
		return p.(Program), true
	}
	p, ok := map[string]Program{"serve": serve, "exit": exit, "sleep": sleep}[name]
	return p, ok
}

// A Process is a running Program.
type Process struct {
	cells.Spec
	Platform string          // of its cell, if that reports one
	Stopped  <-chan struct{} // closed by the stop signal
	Killed   <-chan struct{} // closed by SIGKILL
	Source   []byte          // of a build, after ReceiveBuild

	host      *Host
	log       *logship.Writer
	buildPort int
	files     sync.Map // []byte by path

	mu      sync.Mutex // guards what follows
	closers []func() error
	open    []app.Listener
}

// Println prints a line to stdout.
func (p *Process) Println(a ...any) {
	// a full disk is not the program's concern
	_ = p.log.Append(time.Now(), app.Stdout, app.SourceApp, strings.TrimSuffix(fmt.Sprintln(a...), "\n"))
}

// Getenv returns the value of an environment variable.
func (p *Process) Getenv(name string) string {
	for _, kv := range p.Env {
		if value, ok := strings.CutPrefix(kv, name+"="); ok {
			return value
		}
	}
	return ""
}

// WriteFile writes a file in the container, such as the result of a task.
func (p *Process) WriteFile(path string, data []byte) { p.files.Store(path, data) }

// ReceiveBuild does what a builder does first: it waits for its configuration and the source.
func (p *Process) ReceiveBuild() (config app.BuilderConfig, err error) {
	ln, err := p.host.Config.Listen(net.JoinHostPort(p.Attachment.IP.String(), strconv.Itoa(p.buildPort)))
	if err != nil {
		return config, err
	}
	defer ln.Close()
	go func() {
		<-p.Stopped
		ln.Close()
	}()
	conn, err := ln.Accept()
	if err != nil {
		return config, err
	}
	defer conn.Close()
	data, err := io.ReadAll(conn)
	if err == nil {
		line, source, _ := bytes.Cut(data, []byte("\n"))
		p.Source, err = source, json.Unmarshal(line, &config)
	}
	if err == nil {
		_, err = io.WriteString(conn, "ok\n")
	}
	return config, err
}

// Serve serves HTTP on ports of the container until the process ends; without any, on all.
func (p *Process) Serve(srv *http.Server, only ...int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closers = append(p.closers, srv.Close)
	for _, port := range p.Attachment.Ports {
		if len(only) > 0 && !slices.Contains(only, port.Container) {
			continue
		}
		local, err := p.host.Config.Listen(net.JoinHostPort(p.Attachment.IP.String(), strconv.Itoa(port.Container)))
		if err != nil {
			return err
		}
		remote, err := p.host.Config.Listen(net.JoinHostPort(p.host.IP, strconv.Itoa(port.Host)))
		if err != nil {
			local.Close()
			return err
		}
		p.open = append(p.open, app.Listener{Address: netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(port.Container)), Process: p.Args[0]})
		go srv.Serve(local)
		go srv.Serve(remote)
	}
	return nil
}

// listeners returns where the process serves HTTP.
func (p *Process) listeners() []app.Listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]app.Listener{}, p.open...)
}

// close closes what a process leaves open when it ends.
func (p *Process) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.closers {
		_ = c()
	}
}

// serve is the default command. It responds with its GREETING and its index,
// and does what the path says: /exit/CODE, /print/TEXT, /sleep/DURATION. After
// the stop signal it finishes open requests.
func serve(p *Process) int {
	ended := make(chan int, 1)
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "%s from %s/%d", p.Getenv("GREETING"), p.App, p.Index)
	})
	mux.HandleFunc("/exit/{code}", func(_ http.ResponseWriter, r *http.Request) {
		code, _ := strconv.Atoi(r.PathValue("code"))
		ended <- code
	})
	mux.HandleFunc("/print/{text}", func(_ http.ResponseWriter, r *http.Request) { p.Println(r.PathValue("text")) })
	mux.HandleFunc("/sleep/{time}", func(w http.ResponseWriter, r *http.Request) {
		d, _ := time.ParseDuration(r.PathValue("time"))
		time.Sleep(d)
		fmt.Fprint(w, "awake")
	})
	srv := &http.Server{Handler: mux}
	if err := p.Serve(srv); err != nil {
		p.Println(err)
		return 1
	}
	p.Println("listening")
	select {
	case code := <-ended:
		return code
	case <-p.Stopped:
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-p.Killed:
			cancel()
		case <-ctx.Done():
		}
	}()
	_ = srv.Shutdown(ctx)
	return 0
}

// exit prints its other arguments and exits with the code in the first.
func exit(p *Process) int {
	code, _ := strconv.Atoi(p.Args[1])
	p.Println(strings.Join(p.Args[2:], " "))
	return code
}

// sleep does nothing until it is stopped.
func sleep(p *Process) int {
	<-p.Stopped
	return 143
}
