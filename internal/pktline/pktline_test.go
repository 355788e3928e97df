package pktline

import (
	"bytes"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"lattice/test/gittest"
)

// readAll returns the mark or the data of each packet, and the error that has ended them.
func readAll(stream []byte) (all []string, _ error) {
	r := NewReader(bytes.NewReader(stream))
	for {
		p, err := r.Read()
		if err != nil {
			return all, err
		}
		all = append(all, p.Mark+string(p.Data))
	}
}

func TestRead(t *testing.T) {
	longest := strings.Repeat("x", 0xffff-4)
	for _, tt := range []struct {
		stream string
		want   []string
		end    error
	}{
		{"", nil, io.EOF},
		{Line("a") + Delimiter + "0004" + "0005b" + Flush, []string{"a\n", Delimiter, "", "b", Flush}, io.EOF},
		{"000Aupper!", []string{"upper!"}, io.EOF},
		{"ffff" + longest, []string{longest}, io.EOF},
		{"00", nil, io.ErrUnexpectedEOF},
		{"0006", nil, io.ErrUnexpectedEOF},
		{"0006a", nil, io.ErrUnexpectedEOF},
		{"0003", nil, ErrMalformed},
		{"+005a", nil, ErrMalformed},
		{"<html>", nil, ErrMalformed},
	} {
		got, err := readAll([]byte(tt.stream))
		if !slices.Equal(got, tt.want) || !errors.Is(err, tt.end) {
			t.Errorf("%.20q: got %.20q and %v, want %.20q and %v", tt.stream, got, err, tt.want, tt.end)
		}
	}
}

func TestGitAndWeUnderstandEachOther(t *testing.T) {
	repo := gittest.New(t)
	commit := repo.Commit("file", "text")

	cmd := exec.Command("git", "upload-pack", "--stateless-rpc", repo.Dir)
	cmd.Env = append(cmd.Environ(), "GIT_PROTOCOL=version=2")
	cmd.Stdin = strings.NewReader(Line("command=ls-refs") + Delimiter + Line("ref-prefix refs/heads/") + Flush)
	answer, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}

	got, err := readAll(answer)
	if want := []string{commit + " refs/heads/main\n", Flush}; !slices.Equal(got, want) || err != io.EOF {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}

func FuzzWrittenDataIsReadAgain(f *testing.F) {
	f.Add([]byte(Flush), uint16(1))
	f.Add([]byte("0006a\n"), uint16(20_000))
	f.Fuzz(func(t *testing.T, part []byte, times uint16) {
		if packets, _ := readAll(part); len(strings.Join(packets, "")) > len(part) {
			t.Errorf("%q has the packets %q", part, packets)
		}

		data := bytes.Repeat(part[:min(len(part), 16)], int(times))
		var stream bytes.Buffer
		if n, err := (Writer{To: &stream}).Write(data); n != len(data) || err != nil {
			t.Fatalf("%d of %d bytes were written: %v", n, len(data), err)
		}
		if packets, err := readAll(stream.Bytes()); strings.Join(packets, "") != string(data) || err != io.EOF {
			t.Errorf("%d bytes come back changed, with %v", len(data), err)
		}
	})
}
