// Command router compares our router with nginx, HAProxy, Caddy and a plain httputil.ReverseProxy: wrk against each,
// all to the same backend, in turns on the same machine over loopback. The last line of output is a JSON object with
// the figures for 32 connections, small responses, and one route or 100,000.
//
// Each proxy adds X-Forwarded-For and keeps backend connections open; each may use all cores; none writes an access
// log. The peers are configured to be fast, not to be like ours: ours adds a request id and more headers.
package main

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"lattice/test/lab"
)

func main() {
	log.SetFlags(0)
	o := settings{}
	flag.DurationVar(&o.each, "each", 2*time.Second, "how long each run of wrk takes")
	flag.IntVar(&o.rounds, "rounds", 7, "how often the runs that the last line tells of are made")
	flag.StringVar(&o.only, "only", "", "comma-separated names of the proxies to run; empty: all")
	flag.BoolVar(&o.quick, "quick", false, "make only the runs that the last line tells of")
	flag.StringVar(&o.base, "base", "", "this benchmark built from an older revision, whose router takes part as \"base\"; empty: none")
	part := flag.String("part", "", "be one of the proxies in Go: lattice or stdlib (used by the benchmark itself)")
	listen := flag.String("listen", "", "with -part: the address to listen on")
	backend := flag.String("backend", "", "with -part: the backend's address")
	routes := flag.Int("routes", 1, "with -part: the number of routes")
	flag.Parse()

	var err error
	if *part != "" {
		err = serve(*part, *listen, *backend, *routes)
	} else {
		err = bench(o)
	}
	if err != nil {
		log.Fatal("bench-router: ", err)
	}
}

type settings struct {
	each   time.Duration
	rounds int
	only   string
	base   string
	quick  bool
}

// result is the last line of the output. Ratios are Lattice's figure divided by the peer's.
type result struct {
	HAProxy         float64 `json:"haproxy_ratio"`
	Caddy           float64 `json:"caddy_ratio"`
	Stdlib          float64 `json:"stdlib_ratio"`
	Nginx           float64 `json:"nginx_ratio"`
	PostHAProxy     float64 `json:"post_haproxy_ratio"`
	PostStdlib      float64 `json:"post_stdlib_ratio"`
	OptionsStdlib   float64 `json:"options_stdlib_ratio"`
	ManyHAProxy     float64 `json:"many_routes_haproxy_ratio"`
	ManyHAProxyApps float64 `json:"many_routes_haproxy_apps_ratio"`
	P99             float64 `json:"p99_haproxy_ratio"`
	CPU             float64 `json:"cpu_us_per_request"`
	BytesPerRoute   float64 `json:"bytes_per_route"`
	Base            float64 `json:"base_ratio,omitempty"`
	P99Base         float64 `json:"p99_base_ratio,omitempty"`
	ManyBase        float64 `json:"many_routes_base_ratio,omitempty"`
	PostBase        float64 `json:"post_base_ratio,omitempty"`
}

func bench(o settings) error {
	dir, err := os.MkdirTemp("", "lattice-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	h := &host{dir: dir}
	defer h.stop()

	backend, err := h.backend()
	if err != nil {
		return err
	}

	all := contenders(o.only, o.base)
	results := make(map[scenario]samples)
	for _, routes := range []int{1, 100_000} {
		if err := h.start(all, backend, routes); err != nil {
			return err
		}

		for _, s := range scenarios(routes, o.quick) {
			rounds := 1
			if s == plain || s == post || s == options || s == many {
				rounds = o.rounds
			}

			participants := s.participants(all)
			got, err := race(participants, s, o.each, rounds)
			if err != nil {
				return err
			}

			table(participants, s, got)
			results[s] = got
		}
		h.stopProxies()
	}

	return json.NewEncoder(os.Stdout).Encode(summary(results))
}

// samples are the results of a scenario by proxy, one per round.
type samples map[string][]sample

// ratio returns Lattice's figure divided by the peer's: the median of the ratios
// within a round, because other load on the machine affects these least. It is 0
// if the peer didn't run.
func (got samples) ratio(peer string, of func(sample) float64) float64 {
	var all []float64
	for i := range min(len(got["lattice"]), len(got[peer])) {
		all = append(all, of(got["lattice"][i])/of(got[peer][i]))
	}
	return lab.Round(lab.Median(all))
}

// summary returns the last line of the output.
func summary(results map[scenario]samples) result {
	rate := func(s sample) float64 { return s.rate }
	p99 := func(s sample) float64 { return float64(s.p99) }
	got := results[plain]
	var cpu []float64
	for _, s := range got["lattice"] {
		cpu = append(cpu, s.cpu)
	}

	return result{
		HAProxy:         got.ratio("haproxy", rate),
		Caddy:           got.ratio("caddy", rate),
		Stdlib:          got.ratio("stdlib", rate),
		Nginx:           got.ratio("nginx", rate),
		PostHAProxy:     results[post].ratio("haproxy", rate),
		PostStdlib:      results[post].ratio("stdlib", rate),
		ManyHAProxy:     results[many].ratio("haproxy", rate),
		ManyHAProxyApps: results[many].ratio(haproxyApps, rate),
		ManyBase:        results[many].ratio("base", rate),
		OptionsStdlib:   results[options].ratio("stdlib", rate),
		P99:             got.ratio("haproxy", p99),
		CPU:             lab.Round(lab.Median(cpu)),
		BytesPerRoute:   lab.Round(bytesPerRoute(100_000)),
		Base:            got.ratio("base", rate),
		P99Base:         got.ratio("base", p99),
		PostBase:        results[post].ratio("base", rate),
	}
}

// table prints, for each proxy, the run with the median request rate.
func table(all []*contender, s scenario, got samples) {
	fmt.Printf("\n%v\n", s)
	fmt.Printf("%-12s %10s %10s %10s %12s\n", "", "req/s", "p50", "p99", "CPU µs/req")
	for _, c := range all {
		runs := slices.SortedFunc(slices.Values(got[c.name]), func(a, b sample) int { return cmp.Compare(a.rate, b.rate) })
		g := runs[len(runs)/2]
		fmt.Printf("%-12s %10.0f %10v %10v %12.1f\n", c.name, g.rate, g.p50, g.p99, g.cpu)
	}
}
