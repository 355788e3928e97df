// Package appdiff compares the settings of apps, and formats them for people. Fields is the table of all settings.
package appdiff
