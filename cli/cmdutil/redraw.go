package cmdutil

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"
)

// MinRefresh is the shortest interval of --rate.
const MinRefresh = 100 * time.Millisecond

// Redraw calls show repeatedly and draws the result in place, until ctx ends or show
// fails.
func Redraw(ctx context.Context, s *Screen, every time.Duration, show func(context.Context, *Screen) error) error {
	tick := time.NewTicker(every)
	defer tick.Stop()

	io.WriteString(s, "\x1b[?25l") // hide the cursor, which would flicker
	defer io.WriteString(s, "\x1b[?25h")

	drawn := 0
	for {
		var picture bytes.Buffer
		if err := show(ctx, &Screen{W: &picture, color: s.color, TTY: s.TTY, fd: s.fd}); err != nil {
			return err
		}

		width, height := s.Size()
		lines := fitLines(picture.String(), width-1, height-1) // a full line would wrap
		frame := strings.Join(lines, "\x1b[K\n") + "\x1b[K\n\x1b[J"
		if drawn > 0 {
			frame = fmt.Sprintf("\x1b[%dA", drawn) + frame
		}

		io.WriteString(s, frame)
		drawn = len(lines)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// fitLines cuts text to width columns and height lines, so that the terminal neither
// wraps nor scrolls.
func fitLines(text string, width, height int) []string {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if len(lines) > height {
		more := fmt.Sprintf("… and %d more lines", len(lines)-height+1)
		lines = append(lines[:max(0, height-1)], more)
	}
	for i, l := range lines {
		lines[i] = truncate(l, width)
	}
	return lines
}

// truncate returns the first width characters of line, not counting colours.
func truncate(line string, width int) string {
	shown := 0
	colored := false
	for i := 0; i < len(line); {
		if n := colorSequence(line[i:]); n > 0 {
			colored = true
			i += n
			continue
		}
		if shown == width {
			if colored {
				return line[:i] + "\x1b[0m"
			}
			return line[:i]
		}

		_, n := utf8.DecodeRuneInString(line[i:])
		shown++
		i += n
	}

	return line
}
