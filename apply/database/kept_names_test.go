package database

import (
	"os/exec"
	"strings"
	"testing"

	"lattice/test/needs"
)

// inServer runs a command of common.sh for a database, in a server that has databases with these names.
func inServer(t *testing.T, database, command string, names ...string) (out string, err error) {
	t.Helper()
	needs.Programs(t, "sh", "md5sum")
	common, _ := files.ReadFile("templates/common.sh")
	const engine = `databases() { echo "$names"; }; kept() { databases | grep -E "$kept_pattern" | sort; }; `

	cmd := exec.Command("sh", "-c", string(common)+engine+command)
	cmd.Env = append(cmd.Environ(), "LATTICE_APP=db", "database="+database, "names="+strings.Join(names, "\n"))
	printed, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(printed)), err
}

func TestEachDatabaseFindsItsOwnKeptData(t *testing.T) {
	long := strings.Repeat("x", 33)
	databases := []string{"app", "a_b", "a-b", "a.b", "ä", "ö", long, long + "_eu", long + "_us"}

	names := databases
	kept := map[string]string{}
	for _, database := range databases {
		name, err := inServer(t, database, "kept_name", names...)
		if err != nil || len(name) > 63 {
			t.Fatalf("%s: got %q and %v", database, name, err)
		}
		kept[database] = name
		names = append(names, name)
	}

	for database, want := range kept {
		if got, err := inServer(t, database, "last_kept", names...); got != want || err != nil {
			t.Errorf("%s: got %q and %v, want %q", database, got, err, want)
		}
	}
	if !strings.HasPrefix(kept["app"], "app_before_import_") {
		t.Errorf("a plain name has become %s", kept["app"])
	}
}

func TestKeptDataWithoutADigest(t *testing.T) {
	const old = "my_app_before_import_20200101_000000"
	newer, _ := inServer(t, "my-app", "kept_name")
	for name, c := range map[string]struct {
		names     []string
		want      string
		isRefused bool
	}{
		"its only candidate":  {names: []string{old}, want: old},
		"before a later one":  {names: []string{old, newer, "my_app"}, want: newer},
		"beside its namesake": {names: []string{old, "my_app"}, want: "--database " + old, isRefused: true},
		"none":                {want: "no data", isRefused: true},
	} {
		got, err := inServer(t, "my-app", "last_kept", append(c.names, "my-app")...)
		if !strings.Contains(got, c.want) || (err != nil) != c.isRefused {
			t.Errorf("%s: got %q and %v", name, got, err)
		}
	}
}

func TestOnlyTheLastImportOfEachDatabaseIsUndoable(t *testing.T) {
	const first = "app_before_import_20270101_000000"
	const last = "app_before_import_20270103_000000"
	const other = "crm_before_import_20270102_000000"
	const ambiguous = "a_b_before_import_20200101_000000"
	got, err := inServer(t, "app", "undoable", "app", "crm", "never", "a-b", "a_b", first, last, other, ambiguous)
	if want := last + "\n" + other + " crm"; got != want || err != nil {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
