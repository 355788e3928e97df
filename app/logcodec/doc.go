// Package logcodec encodes and decodes log lines in the compact format in which cells send them to the brain.
package logcodec
