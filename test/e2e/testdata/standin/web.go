package main

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// webCommand is a web app: with a database, with files, or with neither.
func webCommand(f *flag.FlagSet) func() error {
	port := f.String("port", "80", "")
	address := f.String("database", "", "")
	variable := f.String("password", "", "the variable with the database's password")
	defaultPort := f.String("default-port", "5432", "the database's port, unless its address has one")
	files := f.String("files", "/", "a directory to show")
	uid := f.String("uid", "", "the user who gets the directory and runs the app, if it's started as root")
	name := f.String("name", "", "what / answers; default: the host name")

	return func() error {
		password, err := setting(*variable)
		if err != nil {
			return err
		}

		if *uid != "" {
			id, err := strconv.Atoi(*uid)
			if err != nil {
				return err
			}
			if err := dropTo(id, *files); err != nil {
				return err
			}
		}

		if !strings.Contains(*address, ":") {
			*address += ":" + *defaultPort
		}
		database := func(w http.ResponseWriter, request string) {
			answer, err := queryDatabase(*address, password, request)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
				return
			}
			fmt.Fprintln(w, answer)
		}

		hostname, err := os.Hostname()
		if err != nil {
			return err
		}

		http.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, cmp.Or(*name, hostname)) })
		http.HandleFunc("/metrics", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "up 1") })
		http.HandleFunc("/get/{key}", func(w http.ResponseWriter, r *http.Request) { database(w, "GET "+r.PathValue("key")) })
		http.HandleFunc("/set/{key}/{value}", func(w http.ResponseWriter, r *http.Request) {
			database(w, "SET "+r.PathValue("key")+" "+r.PathValue("value"))
		})
		http.HandleFunc("/push/{key}/{value}", func(w http.ResponseWriter, r *http.Request) {
			database(w, "PUSH "+r.PathValue("key")+" "+r.PathValue("value"))
		})
		http.HandleFunc("/env/{name}", func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, os.Getenv(r.PathValue("name"))) })
		http.HandleFunc("/ask", func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, fetch(r.URL.Query().Get("url"))) })
		http.HandleFunc("/write/{file}/{text}", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintln(w, result(os.WriteFile(filepath.Join(*files, r.PathValue("file")), []byte(r.PathValue("text")), 0o644)))
		})
		http.Handle("/files/", http.StripPrefix("/files/", http.FileServer(http.Dir(*files))))
		fmt.Println("listening on port", *port)
		return http.ListenAndServe(":"+*port, nil)
	}
}

// fetch returns what a URL answers, or why it doesn't.
func fetch(address string) string {
	client := http.Client{Timeout: 5 * time.Second}
	answer, err := client.Get(address)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()

	body, err := io.ReadAll(io.LimitReader(answer.Body, 1<<16))
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(body))
}

var (
	listenLine   = regexp.MustCompile(`listen\s+(\d+)`)
	rootLine     = regexp.MustCompile(`root\s+([^;]+);`)
	locationLine = regexp.MustCompile(`location\s+(\S+)\s*{\s*proxy_pass\s+([^;]+);`)
)

// proxyCommand understands the few words of nginx's configuration that reverse proxies need.
func proxyCommand(f *flag.FlagSet) func() error {
	config := f.String("config", "/etc/nginx/nginx.conf", "")
	return func() error {
		b, err := os.ReadFile(*config)
		if err != nil {
			return err
		}

		port := "80"
		if m := listenLine.FindSubmatch(b); m != nil {
			port = string(m[1])
		}
		if m := rootLine.FindSubmatch(b); m != nil {
			http.Handle("/", http.FileServer(http.Dir(string(m[1]))))
		}

		for _, m := range locationLine.FindAllSubmatch(b, -1) {
			to, err := url.Parse(string(m[2]))
			if err != nil {
				return err
			}

			// Like nginx, it doesn't start if the name of a backend leads nowhere.
			if _, err := net.LookupHost(to.Hostname()); err != nil {
				return fmt.Errorf("host not found in upstream: %w", err)
			}

			path := string(m[1])
			http.Handle(path, http.StripPrefix(strings.TrimSuffix(path, "/"), httputil.NewSingleHostReverseProxy(to)))
		}

		return http.ListenAndServe(":"+port, nil)
	}
}

var target = regexp.MustCompile(`[a-z0-9.-]+:\d+`)

// monitorCommand asks the targets of a Prometheus configuration for their metrics.
func monitorCommand(f *flag.FlagSet) func() error {
	config := f.String("config.file", "/etc/prometheus/prometheus.yml", "")
	return func() error {
		b, err := os.ReadFile(*config)
		if err != nil {
			return err
		}

		http.HandleFunc("/targets", func(w http.ResponseWriter, _ *http.Request) {
			for _, t := range target.FindAllString(string(b), -1) {
				fmt.Fprintln(w, t, fetch("http://"+t+"/metrics"))
			}
		})
		return http.ListenAndServe(":9090", nil)
	}
}

// echoCommand answers what it's sent, over TCP and UDP: for game servers and the like.
func echoCommand(f *flag.FlagSet) func() error {
	port := f.String("port", "7", "")
	needs := f.String("needs", "/", "a file that must be there")
	return func() error {
		if _, err := os.Stat(*needs); err != nil {
			return err
		}

		packets, err := net.ListenPacket("udp", ":"+*port)
		if err != nil {
			return err
		}

		go func() {
			b := make([]byte, 1<<16)
			for {
				if n, from, err := packets.ReadFrom(b); err == nil {
					_, _ = packets.WriteTo(b[:n], from)
				}
			}
		}()

		l, err := net.Listen("tcp", ":"+*port)
		if err != nil {
			return err
		}

		for {
			c, err := l.Accept()
			if err != nil {
				return err
			}
			go func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			}()
		}
	}
}
