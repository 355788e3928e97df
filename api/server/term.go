package server

import (
	"context"
	"encoding/json"
	"net/http"

	"lattice/api"
	"lattice/app"
)

// Confirmed passes a request on to next once confirm has shown that this brain still led after the request arrived. So
// a leader that was unknowingly cut off neither answers from outdated memory nor gives orders. If confirm fails, refuse
// responds instead. Reports from cells need no confirmation.
func Confirmed(term app.Term, confirm func(context.Context) error, refuse http.HandlerFunc, next http.Handler) http.Handler {
	encoded, _ := json.Marshal(term) // our own types can always be encoded
	header := []string{string(encoded)}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fromCell := r.TLS != nil && len(r.TLS.VerifiedChains) > 0
		if (!fromCell || r.Method == http.MethodGet) && confirm(r.Context()) != nil {
			refuse(w, r)
			return
		}
		if fromCell {
			w.Header()[api.TermHeader] = header
		}
		next.ServeHTTP(w, r)
	})
}
