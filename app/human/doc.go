// Package human formats sizes, ages, counts and commands for people.
package human
