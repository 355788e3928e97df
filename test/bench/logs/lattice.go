package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"lattice/test/lab"
)

// lattice is a `lattice up`, whose cell sends logs to its brain by TLS as any other does.
type lattice struct {
	*lab.Host
	shared string
	pid    int
	rate   float64 // lines a second and core
}

func (l *lattice) up(*result) (err error) {
	l.pid, err = l.StartLattice(*binary, "up", "--log-app-mb", "2000", "--log-total-mb", "4000", "--allow-path", l.shared)
	return err
}

// create starts an app that runs write.
func (l *lattice) create(name, mode string) error {
	return l.Run(*binary, "create", name, "lattice/hello", "--no-monitor", "--no-routes",
		"--no-wait", "-v", l.shared+":"+mountPoint+":ro", "--", mountPoint+"/write", mode)
}

// ship measures the CPU time of shim, cell and brain for each burst.
func (l *lattice) ship(*result) error {
	if err := l.create("shop", "bursts"); err != nil {
		return err
	}

	var shim int
	err := waitUntil("the shim runs", func() bool {
		out, _ := l.Output("pgrep", "--oldest", "-f", l.Data+"/.*/lattice-shim") // the other is the spare
		shim, _ = strconv.Atoi(strings.TrimSpace(out))
		return shim > 0
	})

	var rates []float64
	for i := 0; err == nil && i < *bursts; i++ {
		before, err1 := lab.CPUTime(l.pid, shim)
		err = errors.Join(os.Link(burstFile(l.shared, i), burstFile(l.shared, i)+".now"), waitUntil("all lines have arrived", func() bool {
			time.Sleep(time.Second) // asking costs the brain CPU time, too
			out, _ := l.Output(*binary, "logs", "shop", "--no-follow", "-n", "1", "--source", "APP", "-o", "json")
			return strings.Contains(out, fmt.Sprintf(`"seq":%d,`, (i+1)*burstLines))
		}))
		after, err2 := lab.CPUTime(l.pid, shim)
		err = errors.Join(err, err1, err2)
		rates = append(rates, burstLines/(after-before).Seconds())
	}
	if err != nil {
		return err
	}

	l.rate = printRate("lattice", rates)
	sizes, err := l.Output("du", "-sB", "MB", filepath.Join(l.shared, "all"), filepath.Join(l.Data, "brain", "logs"))
	f := strings.Fields(sizes)
	if err == nil {
		fmt.Printf("%s of lines take %s on the brain\n", f[0], f[2])
	}
	return err
}

// eachLine calls fn with each line that an app has printed according to `ltc logs`, while fn returns true.
func (l *lattice) eachLine(args []string, fn func(text []byte) bool) error {
	cmd := l.Command(*binary, append([]string{"logs", "--source", "APP"}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		return err
	}

	for lines := bufio.NewScanner(out); lines.Scan(); {
		if _, text, _ := bytes.Cut(lines.Bytes(), []byte("] ")); !fn(text) {
			defer cmd.Wait()
			return cmd.Process.Kill()
		}
	}
	return cmd.Wait()
}

// countLost compares all lines with the lines that were written. Wrong lines count as lost.
func (l *lattice) countLost(r *result) error {
	f, err := os.Open(filepath.Join(l.shared, "all"))
	if err != nil {
		return err
	}
	defer f.Close()

	want := bufio.NewScanner(f)
	r.Lost = *bursts * burstLines
	return l.eachLine([]string{"shop", "--no-follow", "-n", "-1"}, func(text []byte) bool {
		for want.Scan() {
			if bytes.Equal(want.Bytes(), text) {
				r.Lost--
				return true
			}
		}
		r.Lost++
		return true
	})
}

// search times ltc and rg, once each, for pieces of 4 to 24 bytes from random
// places in the lines that are in at most 100 of them.
func (l *lattice) search(r *result) error {
	path := filepath.Join(l.shared, "all")
	all, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	var ours, theirs, ratios []float64
	var ourSum, theirSum float64
	worst := ""
	for len(ours) < *searches {
		piece := string(all[rand.IntN(len(all)-24):][:4+rand.IntN(21)])
		if strings.Contains(piece, "\n") {
			continue
		}

		began := time.Now()
		want, err := l.Output("rg", "--no-config", "-F", "-m", "101", "-e", piece, path)
		rg := time.Since(began).Seconds()

		n := strings.Count(want, "\n")
		if err != nil {
			return err
		} else if n > 100 {
			continue
		}

		began = time.Now()
		got, err := l.Output(*binary, "logs", "shop", "--no-follow", "-n", "-1", "--source", "APP", "--grep", regexp.QuoteMeta(piece))
		ltc := time.Since(began).Seconds()
		if err != nil || strings.Count(got, "\n") != n {
			return errors.Join(err, fmt.Errorf("%q: found %d lines, but rg %d", piece, strings.Count(got, "\n"), n))
		}

		ours = append(ours, ltc)
		theirs = append(theirs, rg)
		ratios = append(ratios, ltc/rg)
		ourSum = ourSum + ltc
		theirSum = theirSum + rg
		if ltc/rg > r.WorstSearchRatio {
			r.WorstSearchRatio = lab.Round(ltc / rg)
			worst = piece
		}
	}

	r.SearchRatio = lab.Round(ourSum / theirSum)
	fmt.Printf("search: median %.0f ms, rg %.0f ms; ratio for 9 of 10 at most %.2f, worst %.2f for %q\n",
		1000*lab.Quantile(ours, 0.5), 1000*lab.Quantile(theirs, 0.5), lab.Quantile(ratios, 0.9), r.WorstSearchRatio, worst)
	return nil
}

func (l *lattice) delayAlone(r *result) error {
	ms, err := l.delay("busy", 10_000)
	if err == nil {
		r.P99 = lab.Round(lab.Quantile(ms, 0.99))
	}
	return err
}

func (l *lattice) delayBesideFlood(r *result) error {
	if err := l.create("flood", "flood"); err != nil {
		return err
	}
	ms, err := l.delay("beside-flood", 100)
	if err == nil {
		r.BesideFlood = lab.Round(lab.Quantile(ms, 1))
	}
	return err
}

// delay returns the milliseconds from write to `ltc logs -f` for 15 seconds of lines, after the first second.
func (l *lattice) delay(name string, rate int) (ms []float64, err error) {
	if err := l.create(name, strconv.Itoa(rate)); err != nil {
		return nil, err
	}

	longestStall := watchStalls()
	err = l.eachLine([]string{name, "-f", "-n", "0"}, func(text []byte) bool {
		written, _ := strconv.ParseInt(string(text[bytes.LastIndexByte(text, ' ')+1:]), 10, 64) // otherwise the delay is decades
		ms = append(ms, 1000*time.Since(time.Unix(0, written)).Seconds())
		return len(ms) < 16*rate
	})

	stall := longestStall()
	if err != nil {
		return nil, err
	}

	ms = ms[rate:]
	fmt.Printf("%s, %d lines a second: median %.1f ms, p99 %.1f ms, longest %.1f ms; a timer was up to %d ms late\n",
		name, rate, lab.Quantile(ms, 0.5), lab.Quantile(ms, 0.99), lab.Quantile(ms, 1), stall.Milliseconds())
	_, err = l.Output(*binary, "remove", name)
	return ms, err
}

// watchStalls measures how late a timer is at most, until stop is called. That much of a delay is the machine's: a
// virtual machine stands still when throttled by the host.
func watchStalls() (stop func() time.Duration) {
	const interval = 5 * time.Millisecond
	result := make(chan time.Duration)
	go func() {
		for longest := time.Duration(0); ; {
			began := time.Now()
			select {
			case result <- longest:
				return
			case <-time.After(interval):
				longest = max(longest, time.Since(began)-interval)
			}
		}
	}()
	return func() time.Duration { return <-result }
}
