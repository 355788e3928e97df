package routesync

import (
	"context"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/ratelimit"
)

const (
	webhookTimeout = 10 * time.Second // GitHub and GitLab wait no longer
	maxWebhooks    = 32               // that a router passes on at a time
)

// webhookHandler returns a handler that passes the webhooks of Git servers on to the leader. Routers accept webhooks
// because the API's port is often closed to Git servers, and has a certificate that these servers don't trust.
func (rs *Sync) webhookHandler() http.HandlerFunc {
	failures := &ratelimit.Limiter[netip.Prefix]{Burst: 30, Every: time.Second}
	ofClient := &ratelimit.Slots[netip.Prefix]{PerKey: maxWebhooks / 4}
	ofAll := &ratelimit.Slots[struct{}]{PerKey: maxWebhooks}
	pass := func(w http.ResponseWriter, r *http.Request) int {
		project := strings.Trim(strings.TrimPrefix(r.URL.Path, app.WebhookPath), "/")
		from := ratelimit.Client(r.RemoteAddr)
		switch {
		case r.Method != http.MethodPost:
			w.Header().Set("Allow", http.MethodPost)
			return http.StatusMethodNotAllowed
		case !app.IsProjectName(project):
			return http.StatusNotFound
		case failures.Take(from, time.Now()) > 0:
			return http.StatusTooManyRequests
		}

		ctx, cancel := context.WithTimeout(r.Context(), webhookTimeout)
		defer cancel()

		release, err := ofClient.Acquire(ctx, from)
		if err != nil {
			return http.StatusTooManyRequests
		}
		defer release()

		if release, err = ofAll.Acquire(ctx, struct{}{}); err != nil {
			return http.StatusTooManyRequests
		}
		defer release()

		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(webhookTimeout))
		status, err := rs.client.PassWebhook(ctx, project, r.Header, http.MaxBytesReader(nil, r.Body, api.MaxWebhookBytes))
		if err != nil {
			return http.StatusServiceUnavailable
		}
		if status == http.StatusNoContent {
			failures.Return(from)
		}
		return status
	}

	return func(w http.ResponseWriter, r *http.Request) {
		switch status := pass(w, r); status {
		case http.StatusNoContent:
			w.WriteHeader(status)
		case http.StatusUnauthorized:
			http.Error(w, "The webhook has the wrong URL or secret: 'ltc repository webhook PROJECT' shows both.", status)
		default:
			http.Error(w, http.StatusText(status), status)
		}
	}
}
