package apps

import (
	"testing"
)

func TestParseForward(t *testing.T) {
	for text, want := range map[string]forward{
		"5432:db:5433":                {listen: hostPort{"localhost", 5432}, connect: hostPort{"db", 5433}},
		"0.0.0.0:1:localhost:2":       {listen: hostPort{"0.0.0.0", 1}, connect: hostPort{"localhost", 2}},
		"*:0:h:65535":                 {listen: hostPort{"*", 0}, connect: hostPort{"h", 65535}},
		"[::1]:8080:[2001:db8::1]:80": {listen: hostPort{"::1", 8080}, connect: hostPort{"2001:db8::1", 80}},
		":1:h:2":                      {listen: hostPort{"", 1}, connect: hostPort{"h", 2}},
	} {
		want.original = text
		if got, err := parseForward(text); err != nil || got != want {
			t.Errorf("%s: got %+v %v, want %+v", text, got, err, want)
		}
	}

	for _, text := range []string{
		"", "1", "1:2", "a:h:1", "1:h:0", "1:h:99999", "1::2", "1:h:2:3:4", "[::1:1:h:2", "[::1]1:h:2", "-1:h:2", "1:h:http",
	} {
		if got, err := parseForward(text); err == nil {
			t.Errorf("%s: got %+v, want an error", text, got)
		}
	}
}

func FuzzParseForward(f *testing.F) {
	f.Add("[::1]:8080:[::2]:80")
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := parseForward(text); err == nil && (got.connect.port < 1 || got.connect.host == "") {
			t.Fatalf("%q: %+v", text, got)
		}
	})
}

func TestParseRemotePath(t *testing.T) {
	for text, want := range map[string]string{
		"web:/x": "web /x", "web/1:x": "web/1 x", "web:": "web .", "web:a:b": "web a:b",
		"./web:/x": "", "/web:x": "", "web": "", ":x": "", "../a:b": "",
	} {
		name, path, ok := parseRemotePath(text)
		if got := name + " " + path; ok != (want != "") || (ok && got != want) {
			t.Errorf("%s: got %q %v, want %q", text, got, ok, want)
		}
	}
}
