// Package redact replaces the secrets in any value before it is shown. The struct tag "secret" marks the fields that hold
// secrets.
package redact
