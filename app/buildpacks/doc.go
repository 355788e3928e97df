// Package buildpacks detects the language of source code, and chooses a builder image and buildpacks for it.
package buildpacks
