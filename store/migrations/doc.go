// Package migrations converts what earlier releases have stored, so that all other code only knows today's shapes.
//
// A migration never changes once it's released, and so uses none of today's types or names of kinds. CONTRIBUTING.md shows how to add one.
package migrations
