package app

import "time"

// A LoggedRequest is an HTTP request in the router's access log. Its texts are printable ASCII: other bytes are percent-encoded.
type LoggedRequest struct {
	Method   string  `json:"method"`         // such as GET
	Host     string  `json:"host,omitempty"` // in lower case and without the port; the format "combined" has none
	Path     string  `json:"path"`           // without the query string
	Pattern  string  `json:"pattern"`        // the path with :id in place of IDs, and * in place of a very long rest
	Status   int     `json:"status"`         // 499: the client disconnected before the response
	Duration float64 `json:"duration"`       // in seconds; -1 in the format "combined", which has none
	Client   string  `json:"client"`         // IP address
}

// A RequestSummary describes the requests in the access log during a time range. Requests have failed if their status is 500 or higher.
type RequestSummary struct {
	Requests int           `json:"requests"` // how many the log has
	Failed   int           `json:"failed"`   // how many of them have failed
	Slowest  []PathSummary `json:"slowest"`  // at most 20, by their 95th percentile
	Failing  []PathSummary `json:"failing"`  // at most 20, by their number of failed requests

	// Partial has a sentence for each reason why requests are missing from the summary, and is empty if none are.
	Partial []string `json:"partial"`
}

// A PathSummary describes an app's requests with one method and path pattern. Durations are in seconds, and leave out WebSockets.
// They are 0 if no request has one. Percentiles are up to 9% too high.
type PathSummary struct {
	App      string  `json:"app"`
	Method   string  `json:"method"`   // such as GET
	Pattern  string  `json:"pattern"`  // see LoggedRequest.Pattern
	Requests int     `json:"requests"` // how many the log has
	Failed   int     `json:"failed"`   // how many of them have a status of 500 or higher
	Median   float64 `json:"median"`   // half of the requests took at most this long
	P95      float64 `json:"p95"`      // 95% of the requests took at most this long
	Max      float64 `json:"max"`      // the longest duration

	LastFailure       time.Time `json:"last_failure,omitzero"`         // when the latest failed request ended
	LastFailureStatus int       `json:"last_failure_status,omitempty"` // that request's status
}
