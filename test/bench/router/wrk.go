package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/test/lab"
)

// A scenario is a kind of load.
type scenario struct {
	conns  int
	path   string // /small is 100 bytes, /large is 64 KiB
	routes int
	post   bool   // send 1 KiB with each request
	host   string // if empty, the hosts of all routes
	peers  string // who takes part, separated by spaces; empty: all
}

// The scenarios that the last line of the output reports.
var (
	plain   = scenario{conns: 32, path: "/small", routes: 1}
	post    = scenario{conns: 32, path: "/small", routes: 1, post: true, peers: "lattice haproxy stdlib base"}
	many    = scenario{conns: 32, path: "/small", routes: 100_000}
	options = scenario{conns: 32, path: "/small", routes: 1, host: optionsHost, peers: "lattice stdlib"}
)

func (s scenario) String() string {
	text := fmt.Sprintf("%d connections, %s, %d routes", s.conns, s.path[1:], s.routes)
	if s.post {
		text += ", POST of 1 KiB"
	}
	if s.host == optionsHost {
		text += ", with an IP allow list, a rate limit and a header rule"
	}
	return text
}

// participants returns the contenders that take part.
func (s scenario) participants(all []*contender) []*contender {
	return slices.DeleteFunc(slices.Clone(all), func(c *contender) bool {
		return (c.name == haproxyApps && s != many) || (s.peers != "" && !slices.Contains(strings.Fields(s.peers), c.name))
	})
}

func scenarios(routes int, quick bool) []scenario {
	all := []scenario{many}
	if routes == 1 {
		all = []scenario{plain, post, options}
	}
	if quick {
		return all
	}

	for _, path := range []string{"/small", "/large"} {
		for _, conns := range []int{1, 32, 256} {
			if s := (scenario{conns: conns, path: path, routes: routes}); s != plain && s != many {
				all = append(all, s)
			}
		}
	}
	return all
}

// A sample is the result of one run of wrk.
type sample struct {
	rate     float64 // requests per second
	p50, p99 time.Duration
	cpu      float64 // microseconds per request that the proxy used
}

// race runs the scenario against the proxies in turn, rounds times.
func race(all []*contender, s scenario, each time.Duration, rounds int) (samples, error) {
	runs := make(samples)
	for range rounds {
		for _, c := range all {
			got, err := c.measure(s, each)
			if err != nil {
				return nil, fmt.Errorf("%s with %d connections: %w", c.name, s.conns, err)
			}
			runs[c.name] = append(runs[c.name], got)
		}
	}
	return runs, nil
}

func (c *contender) measure(s scenario, each time.Duration) (sample, error) {
	if _, err := wrk(c.addr, s, time.Second); err != nil { // warm
		return sample{}, err
	}

	before, err := lab.CPUTime(family(c.cmd.Process.Pid)...)
	if err != nil {
		return sample{}, err
	}

	out, err := wrk(c.addr, s, each)
	if err != nil {
		return sample{}, err
	}

	after, err := lab.CPUTime(family(c.cmd.Process.Pid)...)
	if err != nil {
		return sample{}, err
	}
	return parse(out, after-before)
}

// body makes wrk send 1 KiB with each request.
const body = `wrk.method, wrk.body = "POST", string.rep("x", 1024)`

// hosts makes wrk send requests for many hosts, so that caching a single one doesn't help.
const hosts = `
local made, n = {}, 0
function init(args)
  for i = 0, 999 do
    made[i] = wrk.format("GET", nil, {Host = "app-" .. (i * 97 %% %d) .. ".lab"})
  end
end
function request()
  n = (n + 1) %% 1000
  return made[n]
end
`

// wrk runs wrk against addr for d, in whole seconds, and returns its output.
func wrk(addr string, s scenario, d time.Duration) (string, error) {
	args := []string{"-t1", "-c" + strconv.Itoa(s.conns), "-d" + strconv.Itoa(max(1, int(d.Seconds()))) + "s", "--latency", "--timeout", "5s"}
	script := ""
	if s.routes > 1 {
		script = fmt.Sprintf(hosts, s.routes)
	} else {
		args = append(args, "-H", "Host: "+cmp.Or(s.host, hostName(0)))
	}
	if s.post {
		script = body
	}
	if script != "" {
		dir, err := os.MkdirTemp("", "lattice-wrk-")
		if err != nil {
			return "", err
		}
		defer os.RemoveAll(dir)

		file := filepath.Join(dir, "requests.lua")
		if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
			return "", err
		}
		args = append(args, "-s", file)
	}

	out, err := exec.Command("wrk", append(args, "http://"+addr+s.path)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("wrk: %w: %s", err, out)
	}
	return string(out), nil
}

// parse parses the output of wrk. Any unsuccessful response fails the benchmark.
func parse(out string, cpu time.Duration) (sample, error) {
	if strings.Contains(out, "Non-2xx") || strings.Contains(out, "Socket errors") {
		return sample{}, fmt.Errorf("not every answer was good: %s", out)
	}

	var s sample
	var err error
	if s.rate, err = number(out, `Requests/sec:\s+([\d.]+)`); err != nil {
		return sample{}, err
	}

	total, err := number(out, `(\d+) requests in`)
	if err != nil {
		return sample{}, err
	}

	s.cpu = float64(cpu.Microseconds()) / total
	if s.p50, err = percentile(out, "50"); err != nil {
		return sample{}, err
	}

	s.p99, err = percentile(out, "99")
	return s, err
}

func number(out, pattern string) (float64, error) {
	m := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if m == nil {
		return 0, fmt.Errorf("wrk printed nothing like %s: %s", pattern, out)
	}
	return strconv.ParseFloat(m[1], 64)
}

func percentile(out, p string) (time.Duration, error) {
	m := regexp.MustCompile(p + `%\s+([\d.]+[mu]?s)`).FindStringSubmatch(out)
	if m == nil {
		return 0, fmt.Errorf("wrk printed no %s%%: %s", p, out)
	}
	return time.ParseDuration(m[1])
}
