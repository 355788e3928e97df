package cli

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"lattice/cli/cmdutil"
)

const (
	screenWidth  = 80 // columns of the screen that a page must fit on
	screenHeight = 50
	maxTextWidth = 100 // columns beyond which text is hard to read
	maxTermWidth = 28  // a longer command or option gets its own line
)

// A page is a page of the help. Its parts are printed in this order, except for the empty ones.
type page struct {
	summary  string
	examples string
	usage    string
	commands []section
	details  []string // the paragraphs of the description after the summary
	options  []section
	aliases  string
	footer   string
}

// A section is a part of the help with a heading and two columns.
type section struct {
	title string
	rows  [][2]string
}

func (p page) write(out *cmdutil.Screen) {
	width, _ := out.Size()
	fmt.Fprintln(out, p.format(min(width, maxTextWidth), func(title string) string { return out.Paint(cmdutil.Bold, title) }))
}

// fits reports whether the page fits on a screen. The answer doesn't depend on the terminal, so everybody sees the same parts.
func (p page) fits() bool {
	return screenLines(p.format(screenWidth, func(title string) string { return title }), screenWidth) <= screenHeight
}

// format returns the page without a final line break, wrapped to width columns. Examples aren't wrapped, so that they can be copied.
func (p page) format(width int, paintTitle func(string) string) string {
	var parts []string
	addText := func(text string) {
		if text != "" {
			parts = append(parts, wrapText(text, width))
		}
	}
	addBlock := func(title, text string) {
		if text != "" {
			parts = append(parts, paintTitle(strings.ToUpper(title))+"\n"+indent(text))
		}
	}
	addSections := func(sections []section) {
		first := termWidth(sections)
		for _, s := range sections {
			addBlock(s.title, formatRows(s.rows, first, width-2))
		}
	}

	addText(p.summary)
	addBlock("Examples", p.examples)
	addBlock("Usage", p.usage)
	addSections(p.commands)
	addBlock("Details", wrapText(strings.Join(p.details, "\n\n"), width-2))
	addSections(p.options)
	addBlock("Aliases", p.aliases)
	addText(p.footer)
	return strings.Join(parts, "\n\n")
}

// indent puts two spaces before each line that isn't empty.
func indent(text string) string {
	return "  " + strings.ReplaceAll(strings.ReplaceAll(text, "\n", "\n  "), "\n  \n", "\n\n")
}

// screenLines returns how many lines text takes in a terminal with width columns, which wraps longer lines.
func screenLines(text string, width int) (count int) {
	for line := range strings.Lines(text) {
		columns := utf8.RuneCountInString(strings.TrimSuffix(line, "\n"))
		count += max(1, (columns+width-1)/width)
	}
	return count
}

// paragraphs splits text at its empty lines. An indented block stays with the paragraph that introduces it.
func paragraphs(text string) (all []string) {
	for part := range strings.SplitSeq(text, "\n\n") {
		if len(all) > 0 && strings.HasPrefix(part, " ") {
			all[len(all)-1] += "\n\n" + part
			continue
		}
		all = append(all, part)
	}
	return all
}

func countRows(sections []section) (count int) {
	for _, s := range sections {
		count += len(s.rows)
	}
	return count
}

// termWidth returns the width of the first column.
func termWidth(sections []section) (width int) {
	for _, s := range sections {
		for _, row := range s.rows {
			if len(row[0]) <= maxTermWidth {
				width = max(width, len(row[0]))
			}
		}
	}
	return width
}

// formatRows aligns rows in two columns, and wraps the second so that lines have at most width characters.
func formatRows(rows [][2]string, first, width int) string {
	var lines []string
	for _, row := range rows {
		term := row[0]
		if len(term) > first {
			lines = append(lines, term)
			term = ""
		}
		for line := range strings.SplitSeq(wrapText(row[1], max(width-first-2, 20)), "\n") {
			lines = append(lines, fmt.Sprintf("%-*s  %s", first, term, line))
			term = ""
		}
	}

	return strings.Join(lines, "\n")
}

// wrapText wraps paragraphs to width columns. Indented lines stay as they are.
func wrapText(text string, width int) string {
	var out []string
	open := false // the last line is part of a paragraph
	for line := range strings.SplitSeq(text, "\n") {
		if line == "" || strings.HasPrefix(line, " ") {
			out = append(out, line)
			open = false
			continue
		}

		for word := range strings.FieldsSeq(line) {
			if last := len(out) - 1; open && utf8.RuneCountInString(out[last])+1+utf8.RuneCountInString(word) <= width {
				out[last] += " " + word
				continue
			}
			out = append(out, word)
			open = true
		}
	}

	return strings.Join(out, "\n")
}
