package cmdutil

import (
	"io"
	"time"
)

// PollInterval is how often commands that wait check conditions that depend on time
// alone, and redraw the status line.
const PollInterval = 100 * time.Millisecond

// A StatusLine is the last line of a terminal, below the output that scrolls by.
type StatusLine struct {
	Screen  *Screen
	Frame   int  // of the spinner
	visible bool // the line is currently drawn
}

// Println prints text in place of the status line.
func (l *StatusLine) Println(text string) {
	l.Clear()
	io.WriteString(l.Screen, text+"\n")
}

// Draw shows text with a spinner, if the output is a terminal.
func (l *StatusLine) Draw(text string) {
	if !l.Screen.TTY {
		return
	}
	spinner := []rune("⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏")
	text = string(spinner[l.Frame%len(spinner)]) + " " + text
	width, _ := l.Screen.Size()
	io.WriteString(l.Screen, "\r"+l.Screen.Paint(Cyan, truncate(text, width-1))+"\x1b[K")
	l.visible = true
}

// Clear removes the status line.
func (l *StatusLine) Clear() {
	if l.visible {
		io.WriteString(l.Screen, "\r\x1b[K")
		l.visible = false
	}
}
