// Package api defines the brain's HTTP API: the requests and responses that client and server share, and the table that
// maps errors to HTTP statuses and back. Package client is the Go client, and package server the implementation.
//
// Start reading with Operation. The files endpoints_*.go declare every endpoint.
//
// openapi.yaml describes the API. `make docs` generates that file from these declarations, the Go types and their
// comments; see api/server/openapi_test.go.
package api

import _ "embed"

// OpenAPI is the description of the API, in OpenAPI 3.1 as YAML.
//
//go:embed openapi.yaml
var OpenAPI []byte
