// Package imagetag compares the versions in image tags, and finds the newest tag that matches a pattern.
package imagetag
