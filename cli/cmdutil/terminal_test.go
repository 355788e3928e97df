package cmdutil

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"lattice/app/human"
)

func TestSanitize(t *testing.T) {
	for _, tt := range []struct{ in, color, dull string }{
		{"plain\ttext", "plain\ttext", "plain\ttext"},
		{"\x1b[31mred\x1b[0m", "\x1b[31mred\x1b[0m\x1b[0m", "red"},
		{"\x1b[2Jgone\r\a", "[2Jgone\x1b[0m", "[2Jgone"},
		{"\x1b]0;title\x07x", "]0;titlex\x1b[0m", "]0;titlex"},
		{"c1 \u009b31m", "c1 31m\x1b[0m", "c1 31m"},
		{"\x1b[1;31", "[1;31\x1b[0m", "[1;31"},
		{"naïve \xff", "naïve \xff", "naïve \xff"},
	} {
		if got := (&Screen{TTY: true, color: true}).Sanitize(tt.in); got != tt.color {
			t.Errorf("%q with colours: got %q, want %q", tt.in, got, tt.color)
		}
		if got := (&Screen{TTY: true}).Sanitize(tt.in); got != tt.dull {
			t.Errorf("%q without: got %q, want %q", tt.in, got, tt.dull)
		}
		if got := (&Screen{}).Sanitize(tt.in); got != tt.in {
			t.Errorf("%q to a file: got %q, want it as it is", tt.in, got)
		}
	}
}

func TestFitLines(t *testing.T) {
	got := strings.Join(fitLines("\x1b[1mabcdef\x1b[0m\nabc\né2345\n4\n5\n", 4, 4), "|")
	want := "\x1b[1mabcd\x1b[0m|abc|é234|… an"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTableAligns(t *testing.T) {
	var out bytes.Buffer
	var tab Table
	tab.Header("Äpp", "B")
	tab.Row("x", Field{"long", Red}, "end")
	tab.Row("longer", "")
	tab.Write(&Screen{W: &out, color: true})

	want := "\x1b[1mÄpp\x1b[0m     \x1b[1mB\x1b[0m\nx       \x1b[91mlong\x1b[0m  end\nlonger\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestTexts(t *testing.T) {
	for got, want := range map[string]string{
		human.Size(0): "0", human.Size(1023): "1023B", human.Size(1024): "1K",
		human.Size(1536 << 10): "1.5M", human.Size(1<<20 - 1): "1M", human.Size(1 << 62): "4096P",
		LimitText(0): "no limit", LimitText(128): "128M",
		human.Age(-time.Second): "0s", human.Age(59*time.Second + 600*time.Millisecond): "1m0s",
		human.Age(3*time.Hour + 5*time.Minute): "3h5m", human.Age(50 * time.Hour): "2d2h",
		ProgressBar(0, 0, 4): "░░░░", ProgressBar(1, 2, 4): "██░░",
		ProgressBar(9, 2, 4): "████", ProgressBar(-1, 2, 2): "░░",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestClosestMatch(t *testing.T) {
	names := []string{"create", "cr", "scale", "status", "list", "ls", "logs", "memory-mb", "check-port"}
	for typed, want := range map[string]string{
		"creat": "create", "craete": "create", "statsu": "status", "lgos": "logs",
		"memory": "memory-mb", "memry-mb": "memory-mb", "memry": "memory-mb",
		"xyzzy": "", "l": "ls", "deploy": "",
	} {
		if got := closestMatch(typed, names); got != want {
			t.Errorf("%q: got %q, want %q", typed, got, want)
		}
	}
}
