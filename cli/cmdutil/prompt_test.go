package cmdutil

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
)

func TestConfirm(t *testing.T) {
	for answer, want := range map[string]bool{
		"y\n": true, " YES \n": true, "yes": true, "\n": false, "": false, "no\n": false, "yeah\n": false,
	} {
		st := NewStreams("ltc", strings.NewReader(answer), io.Discard, io.Discard)
		if got := st.Confirm("Stop?"); got != want {
			t.Errorf("%q: got %v, want %v", answer, got, want)
		}
	}
}

func TestOutputWaitsForTheAnswer(t *testing.T) {
	keys, typing := io.Pipe()
	screen, terminal := io.Pipe()
	st := NewStreams("ltc", keys, terminal, terminal)
	go st.Confirm("Stop?")
	if _, err := screen.Read(make([]byte, 100)); err != nil {
		t.Fatal(err)
	}

	var isAnswered atomic.Bool
	printed := make(chan bool, 1)
	go BetweenQuestions(func() error {
		printed <- isAnswered.Load()
		return nil
	})
	if _, err := io.WriteString(typing, "y"); err != nil {
		t.Fatal(err)
	}
	isAnswered.Store(true)
	typing.Close()
	if !<-printed {
		t.Error("it has printed while the question was waiting")
	}
}
