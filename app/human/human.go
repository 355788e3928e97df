package human

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Size formats a size as 512B, 12.1M or 1.5G, in powers of 1024.
func Size(bytes int64) string {
	switch {
	case bytes == 0:
		return "0"
	case bytes < 1<<10:
		return fmt.Sprintf("%dB", bytes)
	}

	n := float64(bytes) / (1 << 10)
	unit := 0
	for n >= 1023.95 && unit < 4 {
		n /= 1 << 10
		unit++
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", n), ".0") + "KMGTP"[unit:unit+1]
}

// Age formats d using the two largest units, such as 3d4h or 12s.
func Age(d time.Duration) string {
	d = max(0, d.Round(time.Second))
	switch {
	case d >= 24*time.Hour:
		return fmt.Sprintf("%dd%dh", d/(24*time.Hour), d%(24*time.Hour)/time.Hour)
	case d >= time.Hour:
		return fmt.Sprintf("%dh%dm", d/time.Hour, d%time.Hour/time.Minute)
	case d >= time.Minute:
		return fmt.Sprintf("%dm%ds", d/time.Minute, d%time.Minute/time.Second)
	}
	return fmt.Sprintf("%ds", d/time.Second)
}

// Instances returns "1 instance" or "N instances".
func Instances(n int) string { return Count(n, "instance") }

// Count returns n with a noun in singular or plural.
func Count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

const shortDigits = 12

// ShortDigest returns the first 12 digits of a digest.
func ShortDigest(digest string) string {
	_, hex, _ := strings.Cut(digest, ":")
	return hex[:min(shortDigits, len(hex))]
}

// ShortDigests cuts each SHA-256 digest in a text to 12 digits, as in web@sha256:0123456789ab. The result is for reading, not for pulling.
func ShortDigests(text string) string {
	parts := strings.Split(text, "sha256:")
	for i, part := range parts[1:] {
		rest := strings.TrimLeft(part, "0123456789abcdef")
		if len(part)-len(rest) == 2*sha256.Size {
			parts[i+1] = part[:shortDigits] + rest
		}
	}
	return strings.Join(parts, "sha256:")
}

// Cores formats thousandths of a core.
func Cores(milli int) string {
	if milli == 0 {
		return "none"
	}
	return strconv.FormatFloat(float64(milli)/1000, 'f', -1, 64) + " cores"
}

// Command joins arguments, with quoting for a shell.
func Command(args []string) string {
	quoted := make([]string, len(args))
	for i, a := range args {
		quoted[i] = a
		if a == "" || strings.ContainsFunc(a, func(r rune) bool { return strings.ContainsRune(" \t\n'\"\\$&|;<>()*?#~`", r) }) {
			quoted[i] = "'" + strings.ReplaceAll(a, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// ExactSize formats MiB without rounding, as 1.5G or 2000M.
func ExactSize(mb int64) string {
	if mb >= 1<<10 && mb < 1<<20 && mb%512 == 0 {
		return Size(mb << 20)
	}
	return fmt.Sprint(mb, "M")
}
