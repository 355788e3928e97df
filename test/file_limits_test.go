package test

import (
	"cmp"
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// fileLimits has, by words of a row in the table of limits, the constants for the row's numbers, as FILE:NAME.
var fileLimits = map[string]string{
	"Compose file":  "apply/manifest/manifest.go:MaxBytes",
	"env file":      "apply/compose/env_file.go:maxEnvFileBytes",
	"ignore file":   "internal/gitfiles/ignore_file.go:MaxFileBytes",
	"configuration": "node/config/reader.go:maxConfigFile",
	"token":         "internal/smallfile/smallfile.go:MaxBytes",
	"certificate":   "internal/smallfile/smallfile.go:MaxBytes",
	"`cf` manifest": "cloudfoundry/server.go:maxBody cloudfoundry/manifest_parse.go:maxManifestApps",
	"YAML": "apply/yaml/limits.go:maxDepth :maxKeys apply/yaml/decode.go:maxNodes apply/yaml/limits.go:maxAliases " +
		"apply/yaml/decode.go:maxAliasBytes",
	"static site":         "apply/site/settings.go:MaxFileBytes :MaxRules",
	"TOML":                "internal/usertoml/usertoml.go:MaxKeys",
	"Compose project":     "apply/compose/limits.go:maxServices :maxPorts :maxIncludes :maxDocuments",
	"the same":            "apply/compose/limits.go:maxProjectBytes",
	"text from variables": "apply/compose/budget.go:maxVariablesBytes",
	"`${NAME:-default}`":  "apply/compose/budget.go:maxDefaults",
	"submodules":          "leader/checkout/checkout.go:maxSubmodules :maxDepth",
	"deploy":              "apply/execute/accept.go:maxSteps :MaxDependencies",
	"app":                 "app/validate.go:MaxRoutes :MaxEnvBytes :MaxCommandBytes",
	"`ltc env`":           "app/variables.go:MaxVariables :MaxVariablesBytes",
	"catalogue":           "apply/template/catalog.go:maxFiles :maxCatalogBytes :maxFileBytes",

	"checkout with submodules and Git LFS": "leader/checkout/checkout.go:maxFiles :maxBytes",
}

func TestTableOfLimitsIsTrue(t *testing.T) {
	page, err := os.ReadFile("docs/reference/file-limits.md")
	if err != nil {
		t.Fatal(err)
	}

	for words, constants := range fileLimits {
		row := regexp.MustCompile(`(?m)^\| (?:[^|]*, )?` + regexp.QuoteMeta(words) + `(?:,[^|]*)? \|(.*)`).FindSubmatch(page)
		if row == nil {
			t.Errorf("no row has %q", words)
			continue
		}

		var want []int64
		file := "" // an empty FILE is the one before
		for reference := range strings.FieldsSeq(constants) {
			path, name, _ := strings.Cut(reference, ":")
			file = cmp.Or(path, file)
			want = append(want, constantIn(t, file, name))
		}
		if got := amountsIn(string(row[1])); !slices.Equal(got, want) {
			t.Errorf("the row %q has %v, but the code has %v", words, got, want)
		}
	}
}

// amountsIn returns the numbers in a text, with sizes in bytes.
func amountsIn(text string) (amounts []int64) {
	shifts := map[string]int{" KiB": 10, " MiB": 20, " GiB": 30}
	for _, match := range regexp.MustCompile(`(\d[\d,]*)( [KMG]iB)?`).FindAllStringSubmatch(text, -1) {
		number, _ := strconv.ParseInt(strings.ReplaceAll(match[1], ",", ""), 10, 64) // it only has digits
		amounts = append(amounts, number<<shifts[match[2]])
	}
	return amounts
}

// constantIn returns the value of a constant that a file defines by numbers alone.
func constantIn(t *testing.T, file, name string) int64 {
	code, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile(fmt.Sprintf(`\b%s += ([\d_ <]+)`, name)).FindSubmatch(code)
	if match == nil {
		t.Fatalf("%s has no constant %s", file, name)
	}

	result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, string(match[1]))
	if err != nil {
		t.Fatal(err)
	}
	value, _ := constant.Int64Val(result.Value) // limits are far below 2^63
	return value
}
