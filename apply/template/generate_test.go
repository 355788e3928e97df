package template

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

func TestGenerators(t *testing.T) {
	for definition, pattern := range map[string]string{
		"${password}":                        `[a-z0-9]{16}`,
		"${password:32}":                     `[a-z0-9]{32}`,
		"key:${base64}":                      `key:[\w+/]{43}=`,
		"${base64:3}":                        `[\w+/]{4}`,
		"${hash:5}":                          `[a-f0-9]{5}`,
		"${jwt:4}":                           `[a-f0-9]{8}`,
		"${jwt}":                             `ey.+\.ey.+\..+`,
		"${jwt:password}":                    `ey.+\.ey.+\..+`,
		"${uuid}":                            `[a-f0-9-]{36}`,
		"${username} ${email}":               `[a-z]+ [a-z]+@example\.com`,
		"${domain}:${randomPort}":            `localhost:2\d{4}`,
		"${timestamp}":                       `\d{13}`,
		"${timestamps:2030-01-01T00:00:00Z}": `1893456000`,
		"${timestampms:2030-01-01}":          `1893456000000`,
		"$a ${b} ${password:-c}":             regexp.QuoteMeta("$a ${b} ${password:-c}"),
	} {
		values, err := Generate(map[string]string{"password": definition}, Options{})
		if err != nil || !regexp.MustCompile("^"+pattern+"$").MatchString(values["password"]) {
			t.Errorf("%s: got %q, %v", definition, values, err)
		}
	}
}

func TestGenerateKeepsKnownValues(t *testing.T) {
	definitions := map[string]string{"a_url": "${user}:${old}:${new}@${domain}", "old": "${password}", "new": "${password}"}
	values, err := Generate(definitions, Options{Known: map[string]string{"old": "${uuid}", "user": "ann"}, Domain: "shop.test"})

	want := map[string]string{"a_url": "ann:${uuid}:" + values["new"] + "@shop.test", "old": "${uuid}", "new": values["new"]}
	if err != nil || !maps.Equal(values, want) {
		t.Errorf("got %q, %v", values, err)
	}
}

func TestTokensAreSignedWithTheirSecret(t *testing.T) {
	values, err := Generate(map[string]string{"a": "${jwt:key:claims}", "key": "${password}", "claims": `{"role": "anon"}`}, Options{})
	if err != nil {
		t.Fatal(err)
	}

	claims := jwt.MapClaims{}
	_, err = jwt.ParseWithClaims(values["a"], claims, func(*jwt.Token) (any, error) { return []byte(values["key"]), nil })
	if err != nil || claims["role"] != "anon" {
		t.Errorf("got %v, %v", claims, err)
	}
}

func TestGenerateRefusesBadDefinitions(t *testing.T) {
	doubling := map[string]string{"v0": "x"}
	for i := range 60 {
		doubling[fmt.Sprint("v", i+1)] = fmt.Sprintf("${v%d}${v%d}", i, i)
	}

	for want, definitions := range map[string]map[string]string{
		"a, b refer to each other": {"a": "${b}", "b": "${a}"},
		"from 1 to 4096":           {"a": "${password:99999}"},
		"must look like":           {"a": "${timestamps:soon}"},
		"b, which is not defined":  {"a": "${jwt:b}"},
		"not a JSON object":        {"a": "${jwt:b:b}", "b": "x"},
		"larger than":              doubling,
	} {
		if _, err := Generate(definitions, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzGenerate(f *testing.F) {
	f.Add("${password:8}${b}", "${hash}")
	f.Add("${jwt:b:b}", "null")
	f.Fuzz(func(t *testing.T, a, b string) {
		definitions := map[string]string{"a": a, "b": b}
		first, err := Generate(definitions, Options{})
		if err != nil {
			return
		}

		second, err := Generate(definitions, Options{Known: first})
		if err != nil || !maps.Equal(first, second) {
			t.Errorf("%q became %q, %v", first, second, err)
		}
	})
}
