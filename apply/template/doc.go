// Package template turns a template into an ordinary Compose project and its variables. It reads the format of Dokploy's
// catalogue, and generates the passwords and keys that a template asks for. It neither stores nor deploys anything.
//
// Begin with Source.Convert. ReadCatalog finds the sources in an archive.
package template
