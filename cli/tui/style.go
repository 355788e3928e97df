package tui

import (
	"hash/fnv"
	"io"
	"strconv"
	"strings"

	"charm.land/lipgloss/v2"
)

// styles are the text styles. Bubble Tea reduces their colours to what the terminal has.
type styles struct {
	bold, faint, good, warn, bad lipgloss.Style
}

func newStyles() styles {
	return styles{
		bold:  lipgloss.NewStyle().Bold(true),
		faint: lipgloss.NewStyle().Foreground(lipgloss.Color("245")),
		good:  lipgloss.NewStyle().Foreground(lipgloss.Color("35")),
		warn:  lipgloss.NewStyle().Foreground(lipgloss.Color("214")),
		bad:   lipgloss.NewStyle().Foreground(lipgloss.Color("203")),
	}
}

// palette returns colours from the 256 that are distinguishable on dark and light
// backgrounds. Red is reserved for problems.
func palette() []string {
	return []string{"39", "208", "40", "171", "220", "44", "212", "106", "99", "180", "33", "78"}
}

// appStyle returns the colour of an app, which is the same in every run.
func (s styles) appStyle(name string) lipgloss.Style {
	h := fnv.New32a()
	io.WriteString(h, name)
	colours := palette()
	return lipgloss.NewStyle().Foreground(lipgloss.Color(colours[h.Sum32()%uint32(len(colours))]))
}

// meter returns a bar of width characters, coloured by how full it is. share may exceed 1.
func (s styles) meter(share float64, width int) string {
	share = min(max(share, 0), 1)
	filled := int(share*float64(width) + 0.5)
	as := s.good
	switch {
	case share > 0.95:
		as = s.bad
	case share > 0.8:
		as = s.warn
	}
	return as.Render(strings.Repeat("█", filled)) + s.faint.Render(strings.Repeat("░", width-filled))
}

// size formats bytes in powers of 1024, in at most five characters.
func size(bytes int64) string {
	n := float64(bytes)
	unit := 0
	for n >= 1023.5 && unit < 5 {
		n /= 1024
		unit++
	}

	digits := 0
	if n < 10 && unit > 0 {
		digits = 1
	}
	return strings.TrimSuffix(strconv.FormatFloat(n, 'f', digits, 64), ".0") + "BKMGTP"[unit:unit+1]
}

// truncate shortens text to width characters, ending with … if it was longer.
func truncate(text string, width int) string {
	r := []rune(text)
	if len(r) <= width {
		return text
	}
	if width < 1 {
		return ""
	}
	return string(r[:width-1]) + "…"
}

func pad(text string, width int) string {
	text = truncate(text, width)
	return text + strings.Repeat(" ", width-len([]rune(text)))
}

func padLeft(text string, width int) string {
	text = truncate(text, width)
	return strings.Repeat(" ", width-len([]rune(text))) + text
}
