package api

import (
	"errors"
	"net/http"
	"strconv"

	"lattice/app"
)

// ProtocolHeader has the sender's app.PeerProtocol, in requests and responses. It is optional, and version 0.4.0 doesn't send it.
const ProtocolHeader = "Lattice-Protocol"

// Protocol8 marks what the API has gained since version 0.4.0.
const Protocol8 app.PeerProtocol = 8

// ErrOldBrain is a client's error for a request that needs a newer brain. The request has had no effect.
var ErrOldBrain = errors.New("the brain is too old")

// SetProtocol names this version's protocol in the header of a request or a response.
func SetProtocol(h http.Header) { h.Set(ProtocolHeader, strconv.Itoa(int(app.CurrentProtocol))) }

// ProtocolOf returns the protocol that a request or a response names, or 0.
func ProtocolOf(h http.Header) app.PeerProtocol {
	n, err := strconv.ParseUint(h.Get(ProtocolHeader), 10, 16)
	if err != nil {
		return 0
	}
	return app.PeerProtocol(n)
}
