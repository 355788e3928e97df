package router

import (
	"net/http"
	"net/url"
)

// People type their passwords at the dashboard's host, and easily leave out its port. The router redirects them instead of serving the
// dashboard itself, so that a firewall or an allow list for the API's port still holds.

// SetDashboardURL sets where the dashboard is, such as https://dashboard.example.com:7443. An empty or invalid URL changes nothing.
func (r *Router) SetDashboardURL(text string) {
	if u, err := url.Parse(text); err == nil && u.Host != "" {
		r.dashboard.Store(u)
	}
}

// DashboardURL returns the last value of SetDashboardURL, or "".
func (r *Router) DashboardURL() string {
	if u := r.dashboard.Load(); u != nil {
		return u.String()
	}
	return ""
}

// IsDashboardHost reports whether a Host header or a TLS server name is the dashboard's.
func (r *Router) IsDashboardHost(host string) bool {
	var buf [maxHostLen]byte
	u := r.dashboard.Load()
	return u != nil && string(normalizeHost(&buf, host)) == u.Hostname()
}

func (r *Router) dashboardRedirect() *ErrorResponse {
	to := r.DashboardURL() + "/"
	return &ErrorResponse{Status: http.StatusFound, Message: "the dashboard is at " + to, headers: [][2]string{{"Location", to}}}
}
