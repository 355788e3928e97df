package fakehost

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A Program is the code that a container runs, and returns the exit code. A Program must return soon after Killed is
// closed.
type Program func(*Process) int

// Programs is a set of programs that hosts can share. The zero value has serve, exit, sleep and cat.
type Programs struct {
	added sync.Map // Program by name
}

// Add makes a program available in all containers, in place of any other with that name.
func (ps *Programs) Add(name string, p Program) { ps.added.Store(name, p) }

func (ps *Programs) find(name string) (Program, bool) {
	if p, ok := ps.added.Load(name); ok {
		return p.(Program), true
	}
	p, ok := map[string]Program{"serve": Serve, "exit": exit, "sleep": sleep, "cat": cat}[name]
	return p, ok
}

// Serve is the default command, which responds with GREETING and the instance's index, and obeys these paths:
// /exit/CODE, /print/TEXT, /sleep/DURATION, /status/CODE. After the stop signal, Serve finishes open requests.
func Serve(p *Process) int {
	ended := make(chan int, 1)
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "%s from %s/%d", p.Getenv("GREETING"), p.App, p.Index)
	})

	mux.HandleFunc("/exit/{code}", func(_ http.ResponseWriter, r *http.Request) {
		code, _ := strconv.Atoi(r.PathValue("code"))
		select {
		case ended <- code:
		default:
		}
	})

	mux.HandleFunc("/print/{text}", func(_ http.ResponseWriter, r *http.Request) { p.Println(r.PathValue("text")) })
	mux.HandleFunc("/status/{code}", func(w http.ResponseWriter, r *http.Request) {
		code, _ := strconv.Atoi(r.PathValue("code"))
		w.WriteHeader(code)
	})
	mux.HandleFunc("/sleep/{time}", func(w http.ResponseWriter, r *http.Request) {
		d, _ := time.ParseDuration(r.PathValue("time"))
		select {
		case <-time.After(d):
		case <-p.Killed:
		}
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

	_ = srv.Shutdown(p.alive)
	return 0
}

// exit prints its other arguments and exits with the code in the first.
func exit(p *Process) int { return exitWith(p, p.Args[1:]) }

func exitWith(p *Process, args []string) int {
	code, _ := strconv.Atoi(args[0])
	p.Println(strings.Join(args[1:], " "))
	return code
}

// sleep does nothing until it is stopped, or for as many seconds as its argument says.
func sleep(p *Process) int {
	const terminated = 143
	if len(p.Args) > 1 {
		d, err := time.ParseDuration(p.Args[1] + "s")
		if err == nil && p.Sleep(d) {
			return 0
		}
	}
	<-p.Stopped
	return terminated
}

// cat prints the files that its arguments name, or else its input.
func cat(p *Process) int { return printFiles(p, p.Args[1:]) }

func printFiles(p *Process, paths []string) int {
	if len(paths) == 0 {
		_, _ = io.Copy(p.stdout, p.stdin) // fails only if the process is killed
	}

	for _, path := range paths {
		data, ok := p.ReadFile(path)
		if !ok {
			p.Println(path + ": no such file")
			return 1
		}
		fmt.Fprint(p.stdout, string(data))
	}
	return 0
}
