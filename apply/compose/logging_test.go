package compose_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestLogging(t *testing.T) {
	for _, tt := range []struct{ logging, want, note string }{
		{logging: `{driver: json-file}`},
		{logging: `{options: {max-size: 10m}}`},
		{logging: `{driver: syslog, options: {syslog-address: "tcp://10.0.0.1:1514", syslog-format: rfc5424}}`,
			want: "syslog syslog://10.0.0.1:1514 syslog"},
		{logging: `{driver: syslog, options: {syslog-address: "tcp+tls://logs.lan", syslog-tls-skip-verify: "true"}}`,
			want: "syslog syslog-tls://logs.lan:514 syslog insecure"},
		{logging: `{driver: loki, options: {loki-url: "http://loki:3100/loki/api/v1/push", loki-retries: "5"}}`,
			want: "loki http://loki:3100/loki/api/v1/push loki"},
		{logging: `{driver: syslog}`, note: "syslog-address must be"},
		{logging: `{driver: syslog, options: {syslog-address: "tcp+tls://logs.lan", syslog-tls-ca-cert: missing.pem}}`,
			note: "missing.pem: no such file"},
		{logging: `{driver: fluentd}`, note: "logging driver fluentd"},
	} {
		p, err := load(t, "services: {web: {image: x, logging: "+tt.logging+"}}", nil)
		if err != nil {
			t.Errorf("%s: %v", tt.logging, err)
			continue
		}

		got := ""
		for _, d := range p.LogDrains {
			got = fmt.Sprint(d.Name, " ", d.URL, " ", d.Format)
			if d.Insecure {
				got += " insecure"
			}
		}

		notes := strings.Join(p.Notes, "\n")
		if got != tt.want || (tt.note == "" && notes != "") || !strings.Contains(notes, tt.note) || len(p.Unsupported) > 0 {
			t.Errorf("%s: got %q, notes %q, unsupported %q", tt.logging, got, notes, p.Unsupported)
		}
	}
}
