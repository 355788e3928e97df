package app

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// KeyValues returns the options in the form KEY=VALUE that Set accepts, in
// the order of the fields. Secrets are replaced by ****.
func (o *RouteOptions) KeyValues() []string {
	if o == nil {
		return nil
	}
	var all keyValues
	all.addText("protocol", string(o.Protocol))
	all.addText("balance", string(o.LoadBalancing))
	all.addText("hash-on", o.HashOn)
	all.addText("sticky", o.StickyCookie)
	all.addDuration("slow-start", o.SlowStart)
	all.addNumber("max-connections", o.MaxConnections)
	all.addDuration("header-timeout", o.HeaderTimeout)
	all.addDuration("idle-timeout", o.IdleTimeout)
	all.addDuration("total-timeout", o.TotalTimeout)
	if o.Retries != nil {
		all.addText("retries", strconv.Itoa(*o.Retries))
	}
	all.addDuration("retry-time", o.RetryTimeout)
	all.addText("rate-limit", o.RateLimit)
	all.addNumber("rate-burst", o.RateBurst)
	all.addText("client-rate-limit", o.ClientRateLimit)
	all.addNumber("client-rate-burst", o.ClientRateBurst)
	all.addHeaderRules("request-header", o.RequestHeaders, func(string) string { return RedactedValue })
	all.addHeaderRules("response-header", o.ResponseHeaders, func(value string) string { return value })
	if o.RedirectHTTPS {
		all.addText("redirect-https", "true")
	}
	for _, u := range o.BasicAuth {
		name, _, _ := strings.Cut(u, ":")
		all.addText("basic-auth", name+":"+RedactedValue)
	}
	all.addText("allow", strings.Join(o.AllowedIPs, ","))
	for _, of := range slices.Sorted(maps.Keys(o.ErrorPages)) {
		all.addText("error-page", of+":("+strconv.Itoa(len(o.ErrorPages[of]))+" bytes)")
	}
	return all
}

type keyValues []string

func (kv *keyValues) addText(key, value string) {
	if value != "" {
		*kv = append(*kv, key+"="+value)
	}
}

func (kv *keyValues) addDuration(key string, d Duration) {
	if d != 0 {
		kv.addText(key, d.String())
	}
}

func (kv *keyValues) addNumber(key string, n int) {
	if n != 0 {
		kv.addText(key, strconv.Itoa(n))
	}
}

// addHeaderRules adds the rules of h; shown returns the displayed form of a
// value.
func (kv *keyValues) addHeaderRules(key string, h *HeaderRules, shown func(string) string) {
	h = cmp.Or(h, &HeaderRules{})
	for _, name := range slices.Sorted(maps.Keys(h.Set)) {
		kv.addText("set-"+key, name+": "+shown(h.Set[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(h.Add)) {
		kv.addText("add-"+key, name+": "+shown(h.Add[name]))
	}
	kv.addText("remove-"+key, strings.Join(h.Remove, ","))
}
