package cmdutil

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"unicode/utf8"

	"lattice/apply/source"

	"golang.org/x/term"
)

// Streams are the input and output of a command. Data goes to out, everything else to err.
type Streams struct {
	Program string // the program's name: ltc or lattice
	In      io.Reader
	Out     *Screen
	Err     *Screen

	Quiet   bool   // print only names and errors
	NoInfo  bool   // print no progress or remarks, but all results
	Project string // of --project; see CurrentProject
	Cluster string // the result of RemoteCluster, unless the command only acts on this machine

	FindDirectory func(*Streams) source.Directory // looks at the working directory; nil: it belongs to no project
	here          *directoryScope                 // of the running command; nil: none runs
}

// InfoOutput returns the screen for progress and remarks: err, or a sink if quiet.
func (st *Streams) InfoOutput() *Screen {
	if st.Quiet || st.NoInfo {
		return newScreen(io.Discard)
	}
	return st.Err
}

// Success prints the result of a command, or only name if quiet.
func (st *Streams) Success(name, format string, args ...any) {
	if st.Quiet {
		fmt.Fprintln(st.Out, name)
		return
	}
	fmt.Fprintf(st.Out, "%s\n", st.Out.Paint(Green, fmt.Sprintf(format, args...)))
}

func NewStreams(name string, in io.Reader, out, err io.Writer) *Streams {
	return &Streams{Program: name, In: in, Out: newScreen(out), Err: newScreen(err)}
}

// A Screen is a writer that knows the capabilities of the underlying terminal.
type Screen struct {
	W        io.Writer
	fd       int
	TTY      bool  // a terminal on which lines can be redrawn
	color    bool  // print colours
	WriteErr error // first error of Write

	writing sync.Mutex
}

func newScreen(w io.Writer) *Screen {
	s := &Screen{W: w}
	if f, ok := w.(*os.File); ok {
		s.fd = int(f.Fd())
		s.TTY = term.IsTerminal(s.fd) && os.Getenv("TERM") != "dumb" && enableEscapes(f)
	}
	s.color = s.TTY && os.Getenv("NO_COLOR") == ""
	return s
}

// SetColor turns colours on or off, whatever the terminal can do.
func (s *Screen) SetColor(on bool) { s.color = on }

// Write stores the first error for Main, so that callers need not check each print. Write is safe for concurrent use.
func (s *Screen) Write(b []byte) (int, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	n, err := s.W.Write(b)
	s.WriteErr = cmp.Or(s.WriteErr, err)
	return n, err
}

// Size returns width and height in characters, by default 80 and 24.
func (s *Screen) Size() (width, height int) {
	if width, height, err := term.GetSize(s.fd); s.TTY && err == nil && width > 0 && height > 0 {
		return width, height
	}
	return 80, 24
}

// A Style is an ANSI colour or attribute.
type Style string

const (
	Plain  Style = ""
	Bold   Style = "1"
	Red    Style = "91"
	Green  Style = "32"
	Yellow Style = "33"
	Cyan   Style = "36"
	Gray   Style = "90"
)

// Paint returns text in a style if the screen shows colours.
func (s *Screen) Paint(as Style, text string) string {
	if !s.color || as == Plain || text == "" {
		return text
	}
	return "\x1b[" + string(as) + "m" + text + "\x1b[0m"
}

// Sanitize removes control characters, which could move the cursor or worse, from untrusted text. Colors are kept if
// enabled. Text for files isn't changed.
func (s *Screen) Sanitize(text string) string {
	if !s.TTY || strings.IndexFunc(text, isControl) < 0 {
		return text
	}

	var b strings.Builder
	for len(text) > 0 {
		n := colorSequence(text)
		keep := n > 0 && s.color
		if n == 0 {
			var r rune
			r, n = utf8.DecodeRuneInString(text)
			keep = !isControl(r)
		}
		if keep {
			b.WriteString(text[:n])
		}
		text = text[n:]
	}

	if s.color {
		b.WriteString("\x1b[0m")
	}
	return b.String()
}

// isControl reports whether r is a control character other than tab.
func isControl(r rune) bool { return r != '\t' && (r < ' ' || (0x7f <= r && r < 0xa0)) }

// colorSequence returns the length of the colour sequence at the start of text, or 0.
func colorSequence(text string) int {
	rest, ok := strings.CutPrefix(text, "\x1b[")
	if !ok {
		return 0
	}
	params := strings.TrimLeft(rest, "0123456789;:")
	if !strings.HasPrefix(params, "m") {
		return 0
	}
	return len(text) - len(params) + 1
}
