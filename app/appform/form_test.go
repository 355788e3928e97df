package appform

import (
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/human"
)

type texts = map[string]string

// outcome returns a draft's command, or the fields that have errors.
func outcome(d AppDraft) string {
	if d.App != nil {
		return d.Command
	}
	var fields []string
	for _, e := range d.Errors {
		fields = append(fields, "!"+e.Field)
	}
	return strings.Join(fields, " ")
}

func TestUpdate(t *testing.T) {
	web := Create(NewAppForm{Values: texts{"name": "web", "image": "nginx", "memory-mb": "1G", "command": "serve"}}, app.App.Validate).App
	for _, tt := range []struct {
		values, seen texts
		want         string
	}{
		{texts{"memory-mb": " 64M ", "instances": "1"}, texts{"memory-mb": "1G"}, "ltc update web --memory-mb 64M"},
		{texts{"memory-mb": "", "command": ""}, nil, "ltc update web --memory-mb 0 --image-command"},
		{texts{"image": "caddy", "command": `echo "a b"`}, nil, "ltc update web --image caddy -- echo 'a b'"},
		{texts{"add-route": "example.com", "remove-route": "web.test"}, nil, "ltc update web --remove-route web.test --add-route example.com"},
		{texts{"memory-mb": "1G"}, texts{"memory-mb": "2G"}, "ltc update web"},
		{texts{"memory-mb": "64M"}, texts{"memory-mb": "2G"}, "!memory-mb"},
		{texts{"memory-mb": "1M", "cpus": "many", "instances": "2", "sleep-after": "1ms"}, nil, "!cpus !memory-mb !sleep-after"},
		{texts{"instances": ""}, nil, "!instances"},
		{texts{"add-route": "no host"}, nil, "!add-route"},
		{texts{"add-route": "www.example.com", "add-redirect": "www.example.com"}, nil, "ltc update web --add-route www.example.com"},
		{texts{"add-redirect": "other.example.com"}, nil, "!add-redirect"},
		{texts{"remove-route": "other"}, nil, "!remove-route"},
		{texts{"command": strings.Repeat("x", maxValueBytes+1)}, nil, "!command"},
		{texts{"name": "other"}, nil, "!"},
	} {
		draft := Update(app.Status{App: *web}, app.Project{}, "test", UpdateForm{Values: tt.values, Seen: tt.seen}, app.App.Validate)
		if got := outcome(draft); got != tt.want {
			t.Errorf("%.40v: got %q, want %q; errors: %v", tt.values, got, tt.want, draft.Errors)
		}
	}
}

func TestCreate(t *testing.T) {
	for want, values := range map[string]texts{
		"ltc create web nginx --volume a:/a --volume b:/b --no-check --env KEY": {"name": "web", "volume": "a:/a b:/b", "no-check": "true"},

		"!name":      {"name": "Web"},
		"!no-check":  {"name": "web", "check-url": "/", "no-check": "true"},
		"!tcp-route": {"name": "web", "tcp-route": "x"},
	} {
		values["image"] = "nginx"
		draft := Create(NewAppForm{values, texts{"KEY": "secret"}}, app.App.Validate)
		if got := outcome(draft); got != want {
			t.Errorf("%v: got %q, want %q; errors: %v", values, got, want, draft.Errors)
		}
	}
}

func TestFieldsShowWhatWasTyped(t *testing.T) {
	typed := texts{
		"name": "web", "image": "nginx", "command": "sh -c 'a; b'", "user": "www", "instances": "0", "memory-mb": "1500M", "disk-mb": "2G",
		"cpu-limit": "1.5", "cpus": "0.25", "cpu-weight": "7", "sleep-after": "2h", "sleep-mode": "stop", "ports": "80,81",
		"restart": "on-failure:3", "start-timeout": "10m", "stop-grace": "1m30s",
	}
	draft := Create(NewAppForm{Values: typed}, app.App.Validate)
	if draft.App == nil {
		t.Fatal(draft.Errors)
	}

	for _, field := range Fields(*draft.App) {
		if want, ok := typed[field.Name]; !ok || field.Value != want {
			t.Errorf("%s: got %q, want %q", field.Name, field.Value, want)
		}
	}
}

func TestSplitCommand(t *testing.T) {
	for text, want := range map[string][]string{
		`a  b\ c ''`:        {"a", "b c", ""},
		`--x="a \" \n" '\'`: {`--x=a " \n`, `\`},
		`"it's" '$A'`:       {"it's", "$A"},
		`a && b`:            nil,
		`'open`:             nil,
		`a\`:                nil,
	} {
		got, err := splitCommand(text)
		again, _ := splitCommand(human.Command(got))
		if !slices.Equal(got, want) || !slices.Equal(again, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: got %q, then %q, and the error %v; want %q", text, got, again, err, want)
		}
	}
}

// FuzzCreate checks that any text in any field results in either errors or a valid app.
func FuzzCreate(f *testing.F) {
	for _, field := range Fields(NewApp()) {
		f.Add(field.Name, "1G")
		f.Add(field.Name, "a:/b, 'c")
	}
	f.Fuzz(func(t *testing.T, field, text string) {
		values := texts{"name": "web", "image": "nginx"}
		values[field] = text
		draft := Create(NewAppForm{Values: values}, app.App.Validate)
		if (draft.App == nil) == (len(draft.Errors) == 0) {
			t.Fatalf("got %+v, want either an app or errors", draft)
		}
		if draft.App != nil && draft.App.WithDefaults().Validate() != nil {
			t.Errorf("the app is invalid: %+v", draft.App)
		}
	})
}
