package tui

import (
	"fmt"
	"strings"

	tea "charm.land/bubbletea/v2"

	"lattice/api"
	"lattice/app"
	"lattice/app/human"
)

// A baseView is shared by all views: data from the brain, terminal size, filter and
// scroll position.
type baseView struct {
	styles
	width, height int

	apps              []app.Status
	cells             []api.CellStatus
	hasApps, hasCells bool
	connErr, fatalErr error

	filterFocused bool // keys edit the filter
	filter        string
	scroll        int // number of lines scrolled past
}

func (b *baseView) fatal() error { return b.fatalErr }
func (b *baseView) ready() bool  { return b.hasApps && b.hasCells }
func (b *baseView) model() model { return newModel(b.apps, b.cells, b.filter) }

// update handles messages that concern all views.
func (b *baseView) update(msg tea.Msg) tea.Cmd {
	switch m := msg.(type) {
	case tea.WindowSizeMsg:
		b.width = m.Width
		b.height = m.Height
	case appsMsg:
		b.apps = m
		b.hasApps = true
		b.connErr = nil
	case cellsMsg:
		b.cells = m
		b.hasCells = true
		b.connErr = nil
	case disconnectedMsg:
		b.connErr = m.err
	case fatalMsg:
		b.fatalErr = m.err
		return tea.Quit
	case tea.PasteMsg:
		if b.filterFocused {
			b.addToFilter(m.Content)
		}
	case tea.KeyPressMsg:
		switch {
		case m.String() == "ctrl+c":
			return tea.Quit
		case b.filterFocused:
			b.editFilter(m)
		default:
			return b.handleKey(m.String())
		}
	}

	return nil
}

// key returns the name of the key that was pressed, or "" if msg is something else or the key is for the filter.
func (b *baseView) key(msg tea.Msg) string {
	if m, ok := msg.(tea.KeyPressMsg); ok && !b.filterFocused {
		return m.String()
	}
	return ""
}

// editFilter applies a key to the filter.
func (b *baseView) editFilter(k tea.KeyPressMsg) {
	switch k.Code {
	case tea.KeyEnter:
		b.filterFocused = false
	case tea.KeyEscape:
		b.filterFocused = false
		b.filter = ""
	case tea.KeyBackspace:
		b.filter = b.filter[:max(0, len(b.filter)-1)]
	}
	b.addToFilter(k.Text)
}

func (b *baseView) addToFilter(text string) {
	for _, r := range text {
		if r > ' ' && r < 0x7f { // allowed in names of apps
			b.filter += string(r)
		}
	}
	b.scroll = 0
}

func fullScreen(text string) tea.View {
	v := tea.NewView(text)
	v.AltScreen = true
	return v
}

func (b *baseView) handleKey(k string) tea.Cmd {
	switch k {
	case "q":
		return tea.Quit
	case "/":
		b.filterFocused = true
	case "esc":
		b.filter = ""
	case "down", "j":
		b.scroll++
	case "up", "k":
		b.scroll = max(0, b.scroll-1)
	case "pgdown", "space":
		b.scroll += max(1, b.height-6)
	case "pgup":
		b.scroll = max(0, b.scroll-b.height+6)
	case "home", "g":
		b.scroll = 0
	}

	return nil
}

// loading is shown until the first data has arrived.
func (b *baseView) loading() string {
	if b.connErr != nil {
		return b.warn.Render("no connection: ") + b.connErr.Error() + "\nq quit"
	}
	return b.faint.Render("loading…")
}

// title returns the name of the view and totals.
func (b *baseView) title(name string, w model) string {
	running, wanted := 0, 0
	for _, s := range w.apps {
		wanted += s.App.DesiredInstances()
		for _, in := range s.Instances {
			if in.Started() && !in.Leaving() {
				running++
			}
		}
	}

	text := fmt.Sprintf("%s, %s, %d of %d instances running",
		human.Count(len(w.cells), "cell"), human.Count(len(w.apps), "app"), running, wanted)
	line := b.bold.Render(name) + "  " + text
	if b.connErr != nil {
		line = b.bold.Render(name) + "  " + b.warn.Render(truncate("connection lost, data is outdated: "+b.connErr.Error(), b.width-len(name)-2))
	}
	return line
}

// page combines title, the visible part of body, foot, and a line with available keys.
func (b *baseView) page(title string, body, foot []string, keys string) string {
	above := strings.Count(title, "\n") + 1
	room := max(1, b.height-len(foot)-above-1)
	b.scroll = min(b.scroll, max(0, len(body)-room))
	shown := body[b.scroll:min(len(body), b.scroll+room)]
	lines := append([]string{title}, shown...)
	for len(lines) < room+1 {
		lines = append(lines, "")
	}

	lines = append(lines, foot...)
	help := "q quit  / filter  " + keys
	if len(body) > room {
		help += fmt.Sprintf("  ↑↓ scroll (%d–%d of %d lines)", b.scroll+1, b.scroll+len(shown), len(body))
	}

	switch {
	case b.filterFocused:
		help = "filter: " + b.filter + "▏  enter to apply, esc to clear"
	case b.filter != "":
		help = "only apps with “" + b.filter + "”, esc to clear  " + help
	}
	return strings.Join(append(lines, b.faint.Render(truncate(help, b.width))), "\n")
}
