package main

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestMarks(t *testing.T) {
	for code, want := range map[string]test{
		`func TestA(t *T) {}`:                              {},
		`func TestA(t *T) { t.Log("tier.Long") }`:          {},
		`func TestA(t *T) { tier.Integration(t); f() }`:    {tier: integration},
		`func TestA(t *T) { tier.Long(t, "data") }`:        {tier: long, part: "data"},
		`func TestA(t *T) { tier.Manual(t, "make a") }`:    {tier: manual},
		"//test:race\nfunc TestA(t *T) {}":                 {race: true},
		"// A.\n//\n//test:norace slow\nfunc TestA(*T) {}": {noRace: true},
	} {
		want.pkg = "a/b"
		want.name = "TestA"
		got, err := parseTests("a/b/c_test.go", "package b\nfunc TestMain(*M) {}\nfunc (x) TestB() {}\n"+code)
		if err != nil || !slices.Equal(got, []test{want}) {
			t.Errorf("%s: got %+v, %v, want %+v", code, got, err, want)
		}
	}
}

func TestMarksWithoutEffectAreRefused(t *testing.T) {
	for code, want := range map[string]string{
		`func TestA(t *T) { t.Parallel(); tier.Integration(t) }`:              "first statement",
		`func TestA(t *T) { t.Run("a", func(t *T) { tier.Integration(t) }) }`: "first statement",
		`func setUp(t *T) { tier.Integration(t) }`:                            "first statement",
		`func TestA(t *T) { tier.Long(t, "dta") }`:                            `no part "dta"`,
	} {
		if _, err := parseTests("a_test.go", "package a\n"+code); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", code, err, want)
		}
	}
}

func TestEveryTestRunsOnceInItsTier(t *testing.T) {
	t.Chdir("../..")
	plain, err := findTests(nil)
	if err != nil || len(plain) < 1000 {
		t.Fatalf("found %d tests: %v", len(plain), err)
	}
	bundled, err := findTests([]string{"bundle"})
	if err != nil {
		t.Fatal(err)
	}

	for _, found := range slices.Concat(plain, bundled) {
		if found.tier == manual {
			continue
		}
		args := map[string][]string{unmarked: {"test"}, integration: {"integration"}, long: {"long", found.part}}[found.tier]
		steps, err := suite(args)
		if err != nil {
			t.Fatal(err)
		}

		runs := 0
		for _, s := range steps {
			built := plain
			if s.bundle {
				built = bundled
			}
			if s.selects(found) && slices.Contains(built, found) {
				runs++
			}
		}
		if runs != 1 {
			t.Errorf("%s %s runs %d times in %v", found.pkg, found.name, runs, args)
		}
	}

	for pkg := range strings.FieldsSeq(strings.Join([]string{clusters, etcd, endToEnd, sequential, mostConcurrent}, " ")) {
		if !slices.ContainsFunc(plain, func(found test) bool { return found.pkg == pkg }) {
			t.Errorf("suites.go lists %s, which has no tests", pkg)
		}
	}
}

func TestUnknownSuitesAreRefused(t *testing.T) {
	for _, args := range []string{"", "tests", "test data", "long data dta"} {
		if _, err := suite(strings.Fields(args)); err == nil {
			t.Errorf("%q was accepted", args)
		}
	}
}

func TestARunReportsAllThatWentWrong(t *testing.T) {
	marks, err := os.ReadFile("../tier/tier.go")
	if err != nil {
		t.Fatal(err)
	}
	module := fstest.MapFS{"go.mod": {Data: []byte("module lattice\ngo 1.24\n")}, "tier/tier.go": {Data: marks}}
	for pkg, code := range map[string]string{
		"mixed": `import "lattice/tier"
			func TestGood(t *testing.T) { t.Log("noise") }
			func TestBad(t *testing.T) { t.Run("sub", func(t *testing.T) { t.Error("wrong sum") }) }
			func TestSkips(t *testing.T) { t.Log("noise"); t.Skip("no tape drive") }
			func TestNamesake(t *testing.T) { tier.Integration(t); t.Error("noise") }`,
		"crashes": `func TestNamesake(t *testing.T) { panic("out of tape") }; func TestLater(t *testing.T) {}`,
		"silent":  `func TestMain(*testing.M) {}; func TestNever(t *testing.T) {}`,
		"broken":  `func TestTypo(t *testing.T) { tpyo() }`,
	} {
		module[pkg+"/a_test.go"] = &fstest.MapFile{Data: []byte("package a\nimport \"testing\"\n" + code)}
	}
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", module); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	r := newReport(&out)
	if err := runSuite(t.Context(), []string{"test"}, r); err != nil || r.summarize(false) {
		t.Fatalf("got the error %v, or a run that passed:\n%s", err, &out)
	}
	for _, want := range []string{
		"wrong sum", "  mixed TestBad\n", "Skipped (no tape drive):\n  mixed: TestSkips\n",
		"out of tape", "  crashes TestNamesake\n", "crashes, where TestLater didn't finish",
		"silent, where TestNever didn't finish", "undefined: tpyo", "broken, where TestTypo didn't finish",
		"\n1 passed, 5 failed, 1 skipped\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing from:\n%s", want, &out)
		}
	}
	if strings.Contains(out.String(), "noise") {
		t.Errorf("the output has more than the failures:\n%s", &out)
	}
}

func TestProgressOnlyFillsSilence(t *testing.T) {
	events := `{"Time":"2027-01-01T00:00:00Z","Action":"pass","Package":"lattice/a","Test":"TestA"}
		{"Time":"2027-01-01T00:00:09Z","Action":"pass","Package":"lattice/a","Test":"TestB"}
		{"Time":"2027-01-01T00:00:10Z","Action":"pass","Package":"lattice/a","Test":"TestC"}
		{"Time":"2027-01-01T00:00:11Z","Action":"pass","Package":"lattice/a","Elapsed":11}`
	want := "ok   a TestA (2 more in this package)\nok   a TestC (0 more in this package)\nok   a (11 s)\n"

	var out strings.Builder
	err := newReport(&out).read(strings.NewReader(events), selection{"a": {"TestA", "TestB", "TestC"}})
	if err != nil || out.String() != want {
		t.Errorf("got %q and the error %v, want %q", &out, err, want)
	}
}

func TestSkipsOnlyFailInCI(t *testing.T) {
	r := newReport(io.Discard)
	if !r.summarize(true) {
		t.Error("a run without skips has failed in CI")
	}

	r.skipped["no tape drive"] = selection{"a": {"TestA"}}
	for variable, want := range map[string]bool{"": true, "false": true, "true": false, "1": false} {
		if got := r.summarize(isCI(variable)); got != want {
			t.Errorf("CI=%s: passed is %v, want %v", variable, got, want)
		}
	}
}
