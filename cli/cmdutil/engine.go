package cmdutil

import (
	"io"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
)

// Engine returns a deploy engine for uploads, builds and tasks, which prints to st and asks no questions.
func (st *Streams) Engine(b *client.Client) *apply.Env {
	return &apply.Env{Brain: b, Progress: Progress{Streams: st}, Force: true, Program: st.Program}
}

// Progress prints the messages, uploads and task output of a deploy engine. Package apps adds the rest.
type Progress struct {
	*Streams
	TaskStdout bool // print the standard output of tasks to standard output instead of standard error
	unprinted
}

// unprinted supplies the methods that neither Progress nor Streams has.
type unprinted struct{ apply.Silent }

// Transfer implements apply.Progress.
func (p Progress) Transfer(what string) (update func(done, total int64), end func()) {
	return p.TransferProgress(what), func() {
		if p.Err.TTY {
			io.WriteString(p.Err, "\r\x1b[K")
		}
	}
}

// TaskOutput implements apply.Progress.
func (p Progress) TaskOutput(l app.LogLine) error {
	to := p.Err
	if p.TaskStdout && l.Stream != app.Stderr {
		to = p.Out
	}
	if !l.Partial {
		l.Text += "\n"
	}
	_, err := io.WriteString(to, l.Text)
	return err
}
