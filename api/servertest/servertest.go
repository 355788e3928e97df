// Package servertest helps tests to run an API server without a brain.
package servertest

import (
	"context"
	"crypto/x509"

	"lattice/app"
)

// Tokens is a server.Auth with fixed tokens. The common name of a client certificate identifies the cell.
type Tokens map[string]app.Role

// Role implements server.Auth.
func (t Tokens) Role(token string) (app.Role, error) {
	if role, ok := t[token]; ok {
		return role, nil
	}
	return "", app.ErrUnknownToken
}

// Cell implements server.Auth.
func (t Tokens) Cell(cert *x509.Certificate) (string, context.Context, error) {
	return cert.Subject.CommonName, context.Background(), nil
}

// CountInstances counts the running and starting instances of apps by cell.
func CountInstances(apps []app.Status) map[string]app.InstanceCount {
	counts := map[string]app.InstanceCount{}
	for _, a := range apps {
		for _, in := range a.Instances {
			n := counts[in.Cell]
			switch {
			case in.Stopping:
			case in.Started():
				n.Running++
			case in.State == app.Claimed:
				n.Claimed++
			}
			counts[in.Cell] = n
		}
	}

	return counts
}
