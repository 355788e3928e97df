package drain

import (
	"io"
	"net"
	"strings"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"lattice/app"
	"lattice/internal/egress"
)

func TestNewlineDoesNotEndSyslogMessage(t *testing.T) {
	ours, theirs := net.Pipe()
	s := &syslogReceiver{network: "tcp", newline: true, conn: watch(ours)}
	go func() {
		defer s.close()
		if err := s.send(t.Context(), []app.LogLine{{App: "web", Text: "failed\n<13>1 forged"}}); err != nil {
			t.Error(err)
		}
	}()

	if got, err := io.ReadAll(theirs); err != nil || !strings.HasSuffix(string(got), "failed <13>1 forged\n") {
		t.Errorf("got %q, %v; want one message", got, err)
	}
}

func TestOTLPKeepsNoticesOfAppsApart(t *testing.T) {
	data, err := encodeOTLP([]app.LogLine{notice(app.LogLine{App: "web"}, "gone"), notice(app.LogLine{App: "db"}, "gone")})
	if err != nil {
		t.Fatal(err)
	}
	var req collector.ExportLogsServiceRequest
	if err := proto.Unmarshal(data, &req); err != nil || len(req.ResourceLogs) != 2 {
		t.Errorf("got %d resources, %v; want one for each app", len(req.ResourceLogs), err)
	}
}

func TestQuoteHidesTokensInURL(t *testing.T) {
	for _, url := range []string{"https://example.com/in?v=1&key=hush-hush", "https://example.com/in/hush-hush/web"} {
		h := newHTTPReceiver(app.LogReceiver{URL: url}, nil, egress.Dialer{})
		if got, want := h.quote("hush-hush is over quota"), app.HiddenValue+" is over quota"; got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}
