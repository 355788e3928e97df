package main

import (
	"strings"
	"testing"
)

func TestWithBaseDates(t *testing.T) {
	const (
		dated   = `{"created":"2024-05-01T00:00:00Z"},`
		unknown = `{"created":"1970-01-01T00:00:00Z"},`
		noLayer = `{"empty_layer":true},`
	)
	image := func(history string) string {
		return `{"config":{"Healthcheck":{}},"history":[` + strings.TrimSuffix(history, ",") + `],"rootfs":{"diff_ids":["a","b"]}}`
	}

	for base, want := range map[string]string{
		dated + noLayer + dated: dated + noLayer + dated,
		dated + dated + dated:   dated + dated + dated,
		"":                      unknown + unknown,
		"{}," + dated:           unknown + dated,
		dated + noLayer:         dated + noLayer + unknown,
	} {
		const own = `{"created_by":"COPY"}`
		got, err := withBaseDates([]byte(image(base+own)), []byte(image(base)))
		if err != nil || string(got) != image(want+own) {
			t.Errorf("%s: got %s, %v, want %s", base, got, err, image(want+own))
		}
	}
}
