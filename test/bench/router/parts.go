package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"lattice/app"
	"lattice/router"
	"lattice/router/http1"
	"lattice/router/httpproxy"
)

// serve runs a proxy written in Go until SIGTERM.
func serve(part, listen, backend string, routes int) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()

	if part == "stdlib" {
		srv := &http.Server{Handler: reverseProxy(backend, routes)}
		ln, err := net.Listen("tcp", listen)
		if err != nil {
			return err
		}

		context.AfterFunc(ctx, func() { _ = srv.Close() })
		if err := srv.Serve(ln); err != http.ErrServerClosed {
			return err
		}
		return nil
	}

	table, _, err := routed(backend, routes)
	if err != nil {
		return err
	}

	r := router.New(router.Options{})
	r.Swap(table)
	ln, err := net.Listen("tcp", listen) // now: the benchmark begins when it can connect
	if err != nil {
		return err
	}
	return http1.Serve(ctx, ln, httpproxy.New(r), 100*time.Millisecond)
}

// routeOptions are the options of optionsHost. They let all requests through.
var routeOptions = &app.RouteOptions{
	AllowedIPs:     []string{"10.0.0.0/8", "127.0.0.0/8"},
	RateLimit:      "1000000/s",
	RequestHeaders: &app.HeaderRules{Set: map[string]string{"X-Env": "bench"}, Remove: []string{"X-Debug"}},
}

// reverseProxy is a reverse proxy with the standard library. Only the number of idle
// connections is raised, because it's even slower with the default of two.
func reverseProxy(backend string, routes int) http.Handler {
	target := &url.URL{Scheme: "http", Host: backend}
	table := make(map[string]*url.URL, routes)
	for i := range routes {
		table[hostName(i)] = target
	}

	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConns = 0
	transport.MaxIdleConnsPerHost = 1024

	proxy := &httputil.ReverseProxy{
		Transport: transport,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(table[p.In.Host])
			p.Out.Host = p.In.Host
			p.SetXForwarded()
		},
	}

	withOptions := handleOptions(target, transport)
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Host == optionsHost {
			withOptions.ServeHTTP(w, req)
			return
		}
		if table[req.Host] == nil {
			http.NotFound(w, req)
			return
		}
		proxy.ServeHTTP(w, req)
	})
}

// handleOptions does by hand what routeOptions say.
func handleOptions(target *url.URL, transport http.RoundTripper) http.Handler {
	allowed := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("127.0.0.0/8")}
	limit := rate.NewLimiter(1_000_000, 1_000_000)
	proxy := &httputil.ReverseProxy{
		Transport: transport,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(target)
			p.Out.Host = p.In.Host
			p.SetXForwarded()
			p.Out.Header.Set("X-Env", "bench")
			p.Out.Header.Del("X-Debug")
		},
	}

	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		client, err := netip.ParseAddrPort(req.RemoteAddr)
		if err != nil || !slices.ContainsFunc(allowed, func(p netip.Prefix) bool { return p.Contains(client.Addr()) }) {
			http.Error(w, "access from this address is not allowed", http.StatusForbidden)
			return
		}
		if !limit.Allow() {
			http.Error(w, "too many requests", http.StatusTooManyRequests)
			return
		}
		proxy.ServeHTTP(w, req)
	})
}

// routed returns a route table and its builder. The table has a single-instance app for each route, and another for
// optionsHost.
func routed(backend string, routes int) (*router.Table, *router.TableBuilder, error) {
	host, p, err := net.SplitHostPort(backend)
	if err != nil {
		return nil, nil, err
	}

	port, err := strconv.Atoi(p)
	if err != nil {
		return nil, nil, err
	}

	b := router.NewTableBuilder("lab", router.Ports{}, nil)
	for i := range routes + 1 {
		name := "app-" + strconv.Itoa(i)
		route := app.Route{Host: name}
		if i == routes {
			route = app.Route{Host: optionsHost, Options: routeOptions}
		}

		b.Set(&app.Status{
			App: app.App{Name: name, Spec: app.Spec{Ports: []int{8080}}, Routing: app.Routing{Routes: []app.Route{route}}},
			Instances: []app.Instance{{
				App:   name,
				GUID:  fmt.Sprintf("%032x", i),
				State: app.Running,
				Host:  host,
				Ports: []app.PortMapping{{Container: 8080, Host: port}},
			}},
		})
	}

	return b.Table(), b, nil
}

// bytesPerRoute returns the memory that router and builder use per route, with n routes.
func bytesPerRoute(n int) float64 {
	before := heap()
	r := router.New(router.Options{})
	table, b, err := routed("10.0.0.1:80", n)
	if err != nil {
		panic(err) // the address is valid
	}

	r.Swap(table)
	after := heap()
	runtime.KeepAlive(r)
	runtime.KeepAlive(b)
	return float64(after-before) / float64(n)
}

func heap() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
