package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode"
)

// tick is the unit of times in /proc/PID/stat.
const tick = 10 * time.Millisecond

// A process holds the details that top shows.
type process struct {
	name     string
	parent   int
	terminal int           // device number; 0: none
	cpu      time.Duration // used so far
	started  time.Duration // since the machine booted
}

// top lists the processes of the container, except for itself, with the columns of ps -f.
func top(out io.Writer) error {
	var system syscall.Sysinfo_t
	if err := syscall.Sysinfo(&system); err != nil {
		return err
	}

	uptime := time.Duration(system.Uptime) * time.Second
	now := time.Now()
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return err
	}

	slices.SortStableFunc(entries, func(a, b os.DirEntry) int { return len(a.Name()) - len(b.Name()) }) // by number
	passwd, _ := os.ReadFile("/etc/passwd")                                                             // without it, users have numbers
	for _, e := range entries {
		read := func(name string) string {
			data, _ := os.ReadFile("/proc/" + e.Name() + "/" + name) // it may have ended
			return string(data)
		}

		if pid, err := strconv.Atoi(e.Name()); err != nil || pid == os.Getpid() {
			continue
		}

		p, ok := parseStat(read("stat"))
		if !ok {
			continue
		}

		age := max(uptime-p.started, time.Second)
		terminal := "?"
		if p.terminal != 0 {
			terminal = fmt.Sprint("pts/", p.terminal&0xff)
		}

		started := now.Add(-age).Format("15:04")
		seconds := int(p.cpu.Seconds())
		if age >= 24*time.Hour {
			started = now.Add(-age).Format("Jan02")
		}

		command := cmp.Or(strings.Join(strings.FieldsFunc(read("cmdline"), unicode.IsControl), " "), "["+p.name+"]")
		if _, err := fmt.Fprintf(out, "%s\t%s\t%d\t%d\t%s\t%s\t%02d:%02d:%02d\t%s\n", owner(read("status"), string(passwd)), e.Name(), p.parent,
			100*p.cpu/age, started, terminal, seconds/3600, seconds/60%60, seconds%60, command); err != nil {
			return err
		}
	}

	return nil
}

// parseStat parses /proc/PID/stat.
func parseStat(text string) (p process, ok bool) {
	from := strings.IndexByte(text, '(')
	to := strings.LastIndexByte(text, ')')
	fields := strings.Fields(text[to+1:])
	if from < 0 || to < from || len(fields) < 20 {
		return p, false
	}

	field := func(n int) int64 { // as proc(5) counts them
		value, _ := strconv.ParseInt(fields[n-3], 10, 64)
		return value
	}

	return process{
		name:     strings.Join(strings.Fields(text[from+1:to]), " "),
		parent:   int(field(4)),
		terminal: int(field(7)),
		cpu:      time.Duration(field(14)+field(15)) * tick,
		started:  time.Duration(field(22)) * tick,
	}, true
}

// owner returns the name or number of the effective user in /proc/PID/status.
func owner(status, passwd string) string {
	_, rest, _ := strings.Cut(status, "\nUid:")
	ids := strings.Fields(rest)
	if len(ids) < 2 {
		return "?"
	}

	for line := range strings.Lines(passwd + "\nroot::0:") {
		if f := strings.Split(line, ":"); len(f) > 2 && f[2] == ids[1] {
			return f[0]
		}
	}
	return ids[1]
}
