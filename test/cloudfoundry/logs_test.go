package cloudfoundry_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/test/clustertest"
	"lattice/test/tier"
)

// A logEnvelope is what log cache's clients read.
type logEnvelope struct {
	Tags  map[string]string
	Log   *struct{ Payload []byte }
	Gauge *struct {
		Metrics map[string]struct{ Value float64 }
	}
}

func (p platform) logEnvelopes(guid, query string) []logEnvelope {
	p.t.Helper()
	var answer struct{ Envelopes struct{ Batch []logEnvelope } }
	status, text := p.send(p.Ready.Token, "GET /api/v1/read/"+guid+"?limit=1000&"+query, "")
	if err := json.Unmarshal([]byte(text), &answer); status != http.StatusOK || err != nil {
		p.t.Fatalf("got %d %s: %v", status, text, err)
	}
	return answer.Envelopes.Batch
}

// waitLogLine returns the tags of the first line of a source type that contains a text.
func (p platform) waitLogLine(guid, sourceType, text string) (tags map[string]string) {
	p.t.Helper()
	p.Wait(sourceType+" logs "+text, func() bool {
		return slices.ContainsFunc(p.logEnvelopes(guid, "envelope_types=LOG"), func(e logEnvelope) bool {
			tags = e.Tags
			return tags["source_type"] == sourceType && strings.Contains(string(e.Log.Payload), text)
		})
	})
	return tags
}

// answers expects a status, and an answer with a text.
func (p platform) answers(token, request, body string, status int, part string) {
	p.t.Helper()
	if got, text := p.send(token, request, body); got != status || !strings.Contains(text, part) {
		p.t.Errorf("%s: got %d %s, want %d %s", request, got, text, status, part)
	}
}

func TestLogCache(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	var unready atomic.Bool
	p.Program("/chat", func(proc *clustertest.Process) int { // prints a line of the length that the path names
		proc.Println("hello")
		if proc.Serve(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			n := 0
			if r.URL.Path != "/ready" {
				_, _ = fmt.Sscanf(r.URL.Path, "/%d", &n)
				proc.Println(strings.Repeat("x", n))
			} else if unready.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})}) != nil {
			return 1
		}

		<-proc.Stopped
		return 0
	})

	p.Program("/once", func(proc *clustertest.Process) int { proc.Println("from a task"); return 0 })
	org, space := p.newSpace("shop")
	a := push(t, p.cf, space, "applications: [{name: Chat, memory: 32M, disk_quota: 32M, default-route: true, command: /chat, "+
		"log-rate-limit-per-second: 1K, readiness-health-check-type: http, readiness-health-check-http-endpoint: /ready, "+
		"readiness-health-check-interval: 1}]", "Chat")
	admin, path := p.Ready.Token, "/v3/apps/"+a.GUID
	p.Wait("it answers", func() bool { status, _ := p.Get("chat", "/ready"); return status == http.StatusOK })
	container := p.Status("chat.shop").Instances[0].GUID

	// Rates are measured, and limited.
	p.Wait("the stats and the metrics have a log rate", func() bool {
		p.Get("chat", "/100")
		stats := try(p.cf.Processes.GetStats(ctx, a.GUID)).or(t).Stats[0]
		return stats.Usage.LogRate > 0 && stats.LogRateLimit == 1024 &&
			slices.ContainsFunc(p.logEnvelopes(a.GUID, "envelope_types=GAUGE"), func(e logEnvelope) bool {
				m := e.Gauge.Metrics
				return m["log_rate"].Value > 0 && m["log_rate_limit"].Value == 1024 && e.Tags["process_instance_id"] == container
			})
	})

	p.Get("chat", "/1025")
	p.waitLogLine(a.GUID, "APP/PROC/WEB", "app instance exceeded log rate limit (1024 bytes/sec)")
	p.answers(admin, "GET "+path+"/manifest", "", 200, `log-rate-limit-per-second: "1K"`)
	p.answers(admin, "POST "+path+"/tasks", `{"name":"mute","command":"/once","log_rate_limit_in_bytes_per_second":0}`, 202, `_per_second":0`)
	p.waitLogLine(a.GUID, "APP/TASK/mute", "1 lines dropped")
	p.answers(admin, "POST "+path+"/tasks", `{"name":"job","command":"/once"}`, 202, `_per_second":-1`)
	p.answers(admin, "POST "+path+"/processes/web/actions/scale", `{"log_rate_limit_in_bytes_per_second":-2}`, 422, "log_rate_limit")
	p.answers(admin, "POST "+path+"/processes/web/actions/scale", `{"log_rate_limit_in_bytes_per_second":-1}`, 202, `_per_second":-1`)
	p.answers(admin, "GET "+path+"/processes/web/stats", "", 200, `"log_rate_limit":1024`) // until the next start

	// Tags have the current names.
	try(p.cf.Applications.Update(ctx, a.GUID, &resource.AppUpdate{Name: "Talk"})).or(t)
	for _, c := range []struct{ sourceType, text, origin, process, container string }{
		{"APP/PROC/WEB", "hello", "rep", "web", container},
		{"CELL", "Container became healthy", "rep", "web", container},
		{"HEALTH", "Container passed the readiness health check", "rep", "web", container},
		{"RTR", "/1025", "gorouter", "web", container},
		{"APP/TASK/job", "from a task", "rep", "", ""},
		{"API", "Created app with guid " + a.GUID, "cloud_controller", "", ""},
		{"API", "Starting app with guid " + a.GUID, "cloud_controller", "web", ""},
	} {
		got := p.waitLogLine(a.GUID, c.sourceType, c.text)
		for name, want := range map[string]string{
			"origin": c.origin, "source_id": a.GUID, "instance_id": "0", "app_id": a.GUID, "app_name": "Talk",
			"space_id": space, "space_name": "shop", "organization_id": org, "organization_name": "shop",
			"process_type": c.process, "process_id": map[string]string{"web": a.GUID}[c.process], "process_instance_id": c.container,
		} {
			if got[name] != want {
				t.Errorf("%s %s: the tag %s is %q, want %q", c.sourceType, c.text, name, got[name], want)
			}
		}
	}

	unready.Store(true)
	p.waitLogLine(a.GUID, "HEALTH", "Container failed the readiness health check")
	if got := p.logEnvelopes(a.GUID, fmt.Sprint("start_time=", time.Now().Add(time.Hour).UnixNano())); len(got) != 0 {
		t.Errorf("got %d envelopes from the future", len(got))
	}

	p.Wait("cf finds where to begin", func() bool {
		_, text := p.send(admin, "GET /api/v1/read/"+a.GUID+"?descending=true&limit=1", "")
		return strings.Count(text, `"timestamp"`) == 1
	})

	var event *resource.AuditEvent
	p.Wait("an event says that it isn't ready", func() bool {
		return slices.ContainsFunc(try(p.cf.AuditEvents.ListAll(ctx, nil)).or(t), func(e *resource.AuditEvent) bool {
			event = e
			return e.Type == "audit.app.process.not-ready"
		})
	})

	auditor := p.addUser("auditor", "viewer", "shop")
	stranger := p.addUser("stranger", "editor", "blog")
	p.answers(auditor, "GET /v3/audit_events/"+event.GUID, "", 200, `"target":{"guid":"`+a.GUID+`","type":"app","name":"Talk"}`)
	p.answers(auditor, "GET /v3/audit_events?types=audit.app.update&target_guids="+a.GUID, "", 200, `"type":"user","name":"admin"`)
	p.answers(auditor, "GET /v3/audit_events?target_guids=other", "", 200, `"resources":[]`)
	p.answers(stranger, "GET /v3/audit_events/"+event.GUID, "", 404, "Event not found")
	p.answers(auditor, "GET /api/v1/read/"+a.GUID, "", 200, `"source_type":"API"`)
	p.answers(auditor, "GET /api/v1/read/"+a.GUID+"?limit=x", "", 400, "limit")
	p.answers(stranger, "GET /api/v1/read/"+a.GUID, "", 404, "App not found")

	try(p.cf.Applications.Stop(ctx, a.GUID)).or(t)
	p.waitLogLine(a.GUID, "API", "Stopping app with guid")
	unready.Store(false)
	try(p.cf.Applications.Start(ctx, a.GUID)).or(t)
	if limit := p.Status("chat.shop").App.LogRateLimit; limit != nil {
		t.Errorf("after a start, the limit is still %d", *limit)
	}
}
