package app

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Set sets an option given in command-line form: a key from RouteOptionKeys and a value. An empty value resets the
// option. For options with several values, each call adds a value. Errors are ErrInvalid and never contain passwords.
func (o *RouteOptions) Set(key, value string) error {
	set, ok := o.setters()[key]
	if !ok {
		return Invalid("unknown route option %s: use one of %s", quote(key), strings.Join(RouteOptionKeys(), ", "))
	}
	if err := set(value); err != nil {
		return Invalid("route option %s: %s", key, err)
	}
	return nil
}

// RouteOptionKeys returns the keys that Set accepts, sorted.
func RouteOptionKeys() []string {
	return slices.Sorted(maps.Keys((&RouteOptions{}).setters()))
}

func (o *RouteOptions) setters() map[string]func(string) error {
	return map[string]func(string) error{
		"protocol":        setText((*string)(&o.Protocol)),
		"balance":         setText((*string)(&o.LoadBalancing)),
		"hash-on":         setText(&o.HashOn),
		"sticky":          setText(&o.StickyCookie),
		"slow-start":      setDuration(&o.SlowStart),
		"max-connections": setNumber(&o.MaxConnections),

		"header-timeout": setDuration(&o.HeaderTimeout),
		"idle-timeout":   setDuration(&o.IdleTimeout),
		"total-timeout":  setDuration(&o.TotalTimeout),

		"retries":    o.setRetries,
		"retry-time": setDuration(&o.RetryTimeout),

		"rate-limit":        setText(&o.RateLimit),
		"rate-burst":        setNumber(&o.RateBurst),
		"client-rate-limit": setText(&o.ClientRateLimit),
		"client-rate-burst": setNumber(&o.ClientRateBurst),

		"set-request-header":     setHeaderField(&o.RequestHeaders, func(h *HeaderRules) *map[string]string { return &h.Set }),
		"add-request-header":     setHeaderField(&o.RequestHeaders, func(h *HeaderRules) *map[string]string { return &h.Add }),
		"remove-request-header":  setRemovedHeaders(&o.RequestHeaders),
		"set-response-header":    setHeaderField(&o.ResponseHeaders, func(h *HeaderRules) *map[string]string { return &h.Set }),
		"add-response-header":    setHeaderField(&o.ResponseHeaders, func(h *HeaderRules) *map[string]string { return &h.Add }),
		"remove-response-header": setRemovedHeaders(&o.ResponseHeaders),

		"redirect":       setFlag(&o.Redirect),
		"redirect-https": setFlag(&o.RedirectHTTPS),
		"basic-auth":     setList(&o.BasicAuth),
		"allow":          setList(&o.AllowedIPs),

		"error-page": o.setErrorPage,
	}
}

func setText(to *string) func(string) error {
	return func(value string) error {
		*to = value
		return nil
	}
}

func setDuration(to *Duration) func(string) error {
	return func(value string) error {
		if value == "" {
			*to = 0
			return nil
		}
		return to.UnmarshalText([]byte(value))
	}
}

func setNumber(to *int) func(string) error {
	return func(value string) error {
		n, err := strconv.Atoi(value)
		if value != "" && err != nil {
			return Invalid("%s is not a number", quote(value))
		}
		*to = n
		return nil
	}
}

// setList appends comma-separated values to a list.
func setList(to *[]string) func(string) error {
	return func(value string) error {
		if value == "" {
			*to = nil
			return nil
		}
		for v := range strings.SplitSeq(value, ",") {
			*to = append(*to, strings.TrimSpace(v))
		}
		return nil
	}
}

// setHeaderField parses "NAME: VALUE".
func setHeaderField(to **HeaderRules, part func(*HeaderRules) *map[string]string) func(string) error {
	return func(value string) error {
		if *to == nil {
			*to = &HeaderRules{}
		}
		fields := part(*to)
		if value == "" {
			*fields = nil
			return nil
		}

		name, text, ok := strings.Cut(value, ":")
		if !ok {
			return Invalid("invalid header field %s: use NAME: VALUE", quote(value))
		}
		if *fields == nil {
			*fields = map[string]string{}
		}
		(*fields)[strings.TrimSpace(name)] = strings.TrimSpace(text)
		return nil
	}
}

func setRemovedHeaders(to **HeaderRules) func(string) error {
	return func(value string) error {
		if *to == nil {
			*to = &HeaderRules{}
		}
		return setList(&(*to).Remove)(value)
	}
}

func (o *RouteOptions) setRetries(value string) error {
	if value == "" {
		o.Retries = nil
		return nil
	}

	n := 0
	if err := setNumber(&n)(value); err != nil {
		return err
	}

	o.Retries = &n
	return nil
}

// setErrorPage parses "CODE:HTML".
func (o *RouteOptions) setErrorPage(value string) error {
	if value == "" {
		o.ErrorPages = nil
		return nil
	}

	of, page, ok := strings.Cut(value, ":")
	if !ok {
		return Invalid("invalid error page %s: use CODE:HTML or CODE:@FILE, where CODE is a status such as 503, or 4xx, 5xx or error",
			quote(value))
	}
	if o.ErrorPages == nil {
		o.ErrorPages = map[string]string{}
	}
	o.ErrorPages[of] = page
	return nil
}

func setFlag(to *bool) func(string) error {
	return func(value string) error {
		on, err := strconv.ParseBool(value)
		if value != "" && err != nil {
			return Invalid("%s must be true or false", quote(value))
		}
		*to = on
		return nil
	}
}
