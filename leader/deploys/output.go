package deploys

import (
	"bytes"
	"fmt"
	"regexp"
	"sync"

	"lattice/app"
	"lattice/app/human"
	"lattice/internal/notify"
	"lattice/internal/printable"
)

// Limits of a deploy's output, in bytes. Its beginning is dropped first.
const (
	maxLiveOutput  = 1 << 20
	maxSavedOutput = 64 << 10
	maxLineBytes   = 4000
)

// An output has the last lines of a deploy. Writers never wait for readers. It is safe for concurrent use.
type output struct {
	changed notify.Broadcast

	mu      sync.Mutex
	dropped int64  // bytes before text
	text    []byte // whole lines
	partial []byte
	ended   app.Release // zero until then
}

// A savedOutput is the end of an output.
type savedOutput struct {
	Dropped int64  `json:"dropped,omitempty"`
	Text    string `json:"text"`
}

func (o *output) Write(p []byte) (int, error) {
	defer o.changed.Notify()
	o.mu.Lock()
	defer o.mu.Unlock()

	for part := range bytes.Lines(p) {
		line, whole := bytes.CutSuffix(part, []byte("\n"))
		o.partial = append(o.partial, line[:min(len(line), maxLineBytes-len(o.partial))]...)
		if whole {
			o.text = append(append(o.text, excerpt(string(o.partial), maxLineBytes)...), '\n')
			o.partial = o.partial[:0]
		}
	}

	if len(o.text) > maxLiveOutput {
		kept := bytes.Clone(lastLines(o.text, maxLiveOutput/2))
		o.dropped = o.dropped + int64(len(o.text)-len(kept))
		o.text = kept
	}
	return len(p), nil
}

func (o *output) printf(format string, args ...any) { fmt.Fprintf(o, format+"\n", args...) }

// lastLines returns as many whole lines from the end of text as fit into n bytes.
func lastLines(text []byte, n int) []byte {
	if len(text) > n {
		_, text, _ = bytes.Cut(text[len(text)-n-1:], []byte("\n"))
	}
	return text
}

// read returns the lines from an offset on. Deploy is zero unless they are the last.
func (o *output) read(offset int64) app.ReleaseOutput {
	o.mu.Lock()
	defer o.mu.Unlock()
	part := app.ReleaseOutput{Offset: o.dropped + int64(len(o.text)), Deploy: o.ended}
	if offset < o.dropped {
		part.Text = fmt.Sprintf("[%s of output are left out]\n", human.Size(o.dropped-offset))
		offset = o.dropped
	}
	part.Text += string(o.text[min(offset, part.Offset)-o.dropped:])
	return part
}

// length returns the offset of the next line.
func (o *output) length() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.dropped + int64(len(o.text))
}

func (o *output) end(d app.Release) {
	defer o.changed.Notify()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ended = d
}

func (o *output) saved() savedOutput {
	o.mu.Lock()
	defer o.mu.Unlock()
	kept := lastLines(o.text, maxSavedOutput)
	return savedOutput{Dropped: o.dropped + int64(len(o.text)-len(kept)), Text: string(kept)}
}

// load fills a new output.
func (o *output) load(s savedOutput) { o.dropped, o.text = s.Dropped, []byte(s.Text) }

var colors = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile("\x1b\\[[0-9;?]*[A-Za-z]") })

// excerpt returns at most n bytes of text, as valid UTF-8 and without what could control a terminal.
func excerpt(text string, n int) string {
	return printable.Text(colors().ReplaceAllString(text[:min(len(text), n)], ""))
}
