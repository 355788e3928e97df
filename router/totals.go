package router

import (
	"time"

	"lattice/app"
)

// Totals counts an app's requests since the app first got a route.
type Totals struct {
	Requests uint64
	Errors   uint64 // with status 5xx
	buckets  [len(latencyBounds) + 1]uint64
}

// TotalsByApp returns the totals of all apps of a router, by name.
func TotalsByApp(apps map[string]app.RequestStats) map[string]Totals {
	all := make(map[string]Totals, len(apps))
	for name, t := range apps {
		sum := Totals{Errors: t.StatusClasses[5]}
		for _, n := range t.StatusClasses {
			sum.Requests += n
		}
		copy(sum.buckets[:], t.Buckets)
		all[name] = sum
	}
	return all
}

// Add returns the sum of t and o.
func (t Totals) Add(o Totals) Totals {
	t.Requests += o.Requests
	t.Errors += o.Errors
	for i := range t.buckets {
		t.buckets[i] += o.buckets[i]
	}
	return t
}

// Since returns the requests after an earlier count. If the counts have been reset since then, the result is t.
func (t Totals) Since(before Totals) Totals {
	if t.Requests < before.Requests {
		return t
	}
	t.Requests -= before.Requests
	t.Errors -= min(t.Errors, before.Errors)
	for i := range t.buckets {
		t.buckets[i] -= min(t.buckets[i], before.buckets[i])
	}
	return t
}

// Quantile returns the q-quantile of the request durations, for example the median for 0.5. The value is interpolated
// from the histogram. The result is 0 if there were no requests.
func (t Totals) Quantile(q float64) time.Duration {
	var all uint64
	for _, n := range t.buckets {
		all += n
	}

	rank, below := q*float64(all), 0.0
	for i, n := range t.buckets {
		if n == 0 || below+float64(n) < rank {
			below += float64(n)
			continue
		}
		if i == len(latencyBounds) {
			return latencyBounds[i-1]
		}

		low := time.Duration(0)
		if i > 0 {
			low = latencyBounds[i-1]
		}
		return low + time.Duration((rank-below)/float64(n)*float64(latencyBounds[i]-low))
	}

	return 0
}
