package router

import "strings"

// RealIPHeader has the client's address. The router sets it, unless the route's header rules remove or replace it.
const RealIPHeader = "X-Real-Ip"

// FilterHeader returns the value with which a header of the client goes to the app, or false if the header is dropped. Both proxies ask
// it about every header that they don't set themselves. trusted is the result of IsTrustedProxy for the peer.
func (req *Request) FilterHeader(name, value string, trusted bool) (_ string, forward bool) {
	var buf [32]byte
	key, isRespelled := headerKey(buf[:0], name)

	switch string(key) {
	case "cookie":
		others := withoutForkCookies(value)
		return others, others != "" || value == ""
	case "authorization":
		return value, !req.isForkPassword(value)
	case "x-real-ip", "x-cf-applicationid", "x-cf-instanceid", "x-cf-instanceindex":
		return "", false
	case "proxy": // CGI turns it into HTTP_PROXY
		return "", false
	}
	return value, (trusted && !isRespelled) || !isProxyHeader(string(key))
}

// headerKey appends to buf as much of a header's name as fits, in lower case, and with hyphens for all other punctuation. CGI, WSGI,
// Rack and PHP give X_Real_IP or X.Real.IP the same variable as X-Real-IP. isRespelled means that the name had such punctuation.
func headerKey(buf []byte, name string) (key []byte, isRespelled bool) {
	for i := range min(len(name), cap(buf)) {
		c := name[i]
		switch {
		case 'A' <= c && c <= 'Z':
			c += 'a' - 'A'
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9', c == '-':
		default:
			c = '-'
			isRespelled = true
		}
		buf = append(buf, c)
	}
	return buf, isRespelled
}

// isProxyHeader reports whether common frameworks believe a header because they expect it from a proxy. key is from headerKey.
func isProxyHeader(key string) bool {
	switch key {
	case "forwarded", "forwarded-for", "x-original-forwarded-for", "client-ip", "x-client-ip", "true-client-ip", "x-cluster-client-ip",
		"cf-connecting-ip", "fastly-client-ip", "fly-client-ip", "x-envoy-external-address": // the client's address
		return true
	case "x-url-scheme", "x-scheme", "front-end-https", "cf-visitor": // the scheme
		return true
	case "x-original-url", "x-rewrite-url": // these replace the path, after the router has checked the access to it
		return true
	case "x-request-start":
		return true
	}
	return strings.HasPrefix(key, "x-forwarded")
}
