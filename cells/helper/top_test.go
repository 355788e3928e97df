package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestTop(t *testing.T) {
	child := exec.Command("sleep", "1234")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = child.Process.Kill(); _ = child.Wait() }()

	var out strings.Builder
	if err := top(&out); err != nil {
		t.Fatal(err)
	}

	want := fmt.Sprintf(`(?m)^\S+\t%d\t%d\t\d+\t\d\d:\d\d\t\S+\t00:00:00\t(sleep 1234|\[.*\])$`, child.Process.Pid, os.Getpid())
	if !regexp.MustCompile(want).MatchString(out.String()) {
		t.Errorf("no line matches %s in:\n%s", want, &out)
	}
}

// A process chooses its own name.
func FuzzParseStat(f *testing.F) {
	f.Add("a) R 9 (b")
	f.Add("tab\tand\nline")
	f.Fuzz(func(t *testing.T, name string) {
		parseStat(name)
		p, ok := parseStat("7 (" + name + ") S 1 7 7 34816 7 0 0 0 0 0 150 50 0 0 20 0 1 0 300 0")
		if !ok || p.parent != 1 || p.cpu.Seconds() != 2 || p.started.Seconds() != 3 || strings.ContainsAny(p.name, "\t\n") {
			t.Errorf("got %+v, %v", p, ok)
		}
	})
}
