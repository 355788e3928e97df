package database

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"lattice/test/needs"
)

// rewrite runs postgres.awk for an import. It returns the SQL without the transaction around it, and the notes or the error.
func rewrite(t *testing.T, dump string) (sql, messages string, isRefused bool) {
	needs.Programs(t, "awk")
	work := t.TempDir()
	cmd := exec.Command("awk", "-f", "templates/postgres.awk")
	cmd.Env = []string{
		"LC_ALL=C", "purpose=import", "version=16", "available=citext", "roles=tapp\nfguest", "owner=app", "path=public", "work=" + work,
	}
	cmd.Stdin = strings.NewReader(dump)

	out, err := cmd.Output()
	if exit, hasFailed := errors.AsType[*exec.ExitError](err); hasFailed && exit.ExitCode() == 1 {
		return "", string(exit.Stderr), true
	}
	if err != nil {
		t.Fatal(err)
	}

	notes, _ := os.ReadFile(filepath.Join(work, "notes")) // there may be none
	return strings.TrimSuffix(strings.TrimPrefix(string(out), "BEGIN; "), "\n; COMMIT;\n"), string(notes), false
}

var rewrites = []struct{ dump, want, message string }{
	{"DROP TABLE a; CREATE TABLE a (); DROP TABLE a;", " CREATE TABLE a (); DROP TABLE a;", ""},
	{"\\restrict key\nSET transaction_timeout = 0;\nSELECT 1;", "\n\nSELECT 1;", ""},
	{"DROP DATABASE app;\nCREATE DATABASE app;\n\\connect app\nCREATE SCHEMA public;", "\n\n\nCREATE SCHEMA IF NOT EXISTS public;", ""},
	{"UPDATE pg_catalog.pg_database SET datistemplate = false;", "", ""},
	{"alter role app\npassword 'x;\n'; SELECT 1;", "\n\n SELECT 1;", "the definitions of roles"},
	{`ALTER TABLE "a OWNER TO b" OWNER TO "A ""B""";`, `ALTER TABLE "a OWNER TO b" OWNER TO app;`, ""},
	{`ALTER TABLE a OWNER TO "guest";`, `ALTER TABLE a OWNER TO "guest";`, ""},
	{"SET SESSION AUTHORIZATION 'gone';", "RESET SESSION AUTHORIZATION;", ""},
	{"CREATE POLICY p ON a TO guest, anon USING (true);",
		`CREATE ROLE "anon"; COMMENT ON ROLE "anon" IS 'lattice import'; CREATE POLICY p ON a TO guest, anon USING (true);`, ""},
	{"CREATE FUNCTION f() RETURNS int\n    LANGUAGE sql\nAS '';",
		"CREATE FUNCTION f() RETURNS int\nSET search_path TO public, lattice_import    LANGUAGE sql\nAS '';", ""},
	{"CREATE EXTENSION supabase_vault;\nCOPY vault.secrets FROM stdin;\n1\n\\.", "\n\n\n", "the rows of vault.secrets"},
	{"CREATE EXTENSION vector; CREATE EXTENSION citext; CREATE EXTENSION IF NOT EXISTS \"a-b\";", "", "needs: vector, a-b."},
	{"\\connect a\nCREATE TABLE a ();\n\\connect b\nCREATE TABLE b ();", "", "several databases"},
	{"\ufeffCOPY a\nFROM stdin;\nDROP ROLE it's;\n\\.", "COPY a\nFROM stdin;\nDROP ROLE it's;\n\\.", ""},
	{"COPY a FROM stdin;\n1", "", "cut off"},
	{"SELECT $a$ $$;", "", "cut off"},
	{"  \\connect app\n\\set ON_ERROR_STOP off\n\\echo a \\\\ \\c app\nSELECT 1; -- \\q", "\n\n\nSELECT 1; -- \\q", ""},
	{"SELECT 1; \\c app\nDELETE FROM a;", "", `Line 1 has psql's command \c,`},
	{"CREATE TABLE a ();\n\\q", "", `Line 2 has psql's command \q,`},
	{"\\copy a FROM 'a.csv'", "", `command \copy,`},
	{"\\restrict key\nSELECT 'DROP DATABASE app'\n\\gexec", "", `Line 3 has psql's command \gexec,`},
	{"CREATE TABLE a (); BEGIN; ROLLBACK;", "", "without committing"},
	{"SAVEPOINT a; ROLLBACK TO a;", "SAVEPOINT a; ROLLBACK TO a;", ""},
	{"CREATE PROCEDURAL LANGUAGE plpgsql;", "", ""},
}

func TestRewrite(t *testing.T) {
	for _, c := range rewrites {
		got, message, _ := rewrite(t, c.dump+"\n")
		if got != c.want || !strings.Contains(message, c.message) || (message == "") != (c.message == "") {
			t.Errorf("%q: got %q and %q, want %q and %q", c.dump, got, message, c.want, c.message)
		}
	}
}

// FuzzRewrite requires that lines keep their numbers, and that data stays as it is, whatever it looks like.
func FuzzRewrite(f *testing.F) {
	var all string
	for _, c := range rewrites {
		all += c.dump + "\n"
	}
	f.Add(all)

	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "\x00") {
			return
		}
		if got, _, isRefused := rewrite(t, text+"\n"); !isRefused && strings.Count(got, "\n") != strings.Count(text, "\n") {
			t.Errorf("the lines have moved: %q", got)
		}

		literal := strings.ReplaceAll(text, "'", "''")
		dump := "INSERT INTO a VALUES ('" + literal + "', E'" + strings.ReplaceAll(literal, `\`, `\\`) + `\'', $end$` +
			strings.ReplaceAll(text, "$end", "_") + " $end$);\nCOPY a FROM stdin;\n" + strings.ReplaceAll(text, `\`, `\\`) + "\n\\."
		if got, message, _ := rewrite(t, dump+"\n"); got != dump {
			t.Errorf("got %q (%s), want %q", got, message, dump)
		}
	})
}
