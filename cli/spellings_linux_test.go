package cli

import (
	"io"
	"slices"
	"strings"
	"testing"

	"lattice/cli/cmdutil"
)

func TestOtherSpellings(t *testing.T) {
	for typed, want := range map[string]string{
		"apps":                      "app",
		"ps":                        "list",
		"ps:scale web=3":            "scale web 3",
		"apps:destroy -a web -y":    "remove web -y",
		"logs --tail 20 -a web":     "logs web --tail=20",
		"releases -a web":           "release list web",
		"exec -it web -- ls -it":    "exec -t web -- ls -it",
		"--project shop task job":   "task show job",
		"tasks ls":                  "task list",
		"schedule tick @daily img":  "schedule add tick @daily img",
		"volumes backups ls":        "volume backups",
		"alerts":                    "alert",
		"repositories":              "repository",
		"backup brain.tar":          "brain backup brain.tar",
		"compose ps":                "compose ps",
		"config:set A=1 -a web":     "env set A=1 -a web",
		"config -a web":             "env list --app web",
		"config:get A -a web":       "advice: 'ltc status APP --show-env'",
		"variables --set A=1":       "env set A=1",
		"set-env web A b=c":         "update web --env=A=b=c",
		"pg:psql -a web":            "database shell web",
		"pg:info":                   "database list",
		"pg:reset":                  "advice: 'ltc database create",
		"pg:backups:capture":        "advice: 'ltc volume backup db'",
		"app web":                   "status web",
		"app logs":                  "logs",
		"backup db":                 "advice: 'ltc volume backup APP'",
		"backup shop/db":            "advice: 'ltc volume backup APP'",
		"restore brain.tar":         "advice: 'ltc volume restore",
		"push":                      "advice: 'ltc deploy'",
		"volume create data --size": "advice: a volume is created when an app mounts it",
	} {
		root := newRoot(cmdutil.NewStreams("ltc", nil, io.Discard, io.Discard))
		args, err := respell(root, strings.Fields(typed))
		if err != nil {
			if got := "advice: " + err.(*cmdutil.Failure).Hint; !strings.HasPrefix(got, want) {
				t.Errorf("%s: got %q, want %q", typed, got, want)
			}
			continue
		}

		cmd, rest, _ := root.Find(args)
		if got := strings.Join(slices.Concat(strings.Fields(cmd.CommandPath())[1:], withoutCommonFlags(rest)), " "); got != want {
			t.Errorf("%s: got %q, want %q", typed, got, want)
		}
	}
}

func TestEverySpellingMeansACommand(t *testing.T) {
	root := documentedRoot()
	for _, s := range otherSpellings {
		args, err := respell(root, strings.Fields(strings.TrimSuffix(s.means, " --app")))
		if _, rest, _ := root.Find(args); err != nil || len(rest) > 0 {
			t.Errorf("%q means %q, which isn't a command", s.typed, s.means)
		}
	}
}

func TestFewCommandsAreListed(t *testing.T) {
	var listed []string
	for _, g := range topics {
		if g.topic != "legacy" {
			listed = append(listed, strings.Fields(g.names)...)
		}
	}
	if len(listed) > 58 {
		t.Errorf("the help lists %d commands, and the limit is 58: %v", len(listed), listed)
	}
}
