package cmdutil

import (
	"lattice/api/client"
)

// Client returns a client for the current target. It doesn't connect yet.
func Client() (*client.Client, error) {
	t, err := CurrentTarget()
	if err != nil {
		return nil, err
	}
	return Dial(t)
}

// Dial returns a client for t. It doesn't connect yet.
func Dial(t Target) (*client.Client, error) {
	return client.New(client.Config{URL: t.URL, Token: t.Token, CA: t.CA})
}
