package cmdutil

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A LongDuration is the value of a flag that takes days too, such as 2d or 1d12h. A day has 24 hours.
type LongDuration time.Duration

// Set implements pflag.Value.
func (d *LongDuration) Set(text string) error {
	if days, rest, ok := strings.Cut(text, "d"); ok {
		if n, err := strconv.ParseUint(days, 10, 16); err == nil {
			text = fmt.Sprintf("%dh%s", 24*n, rest)
		}
	}

	parsed, err := time.ParseDuration(text)
	if err != nil {
		return errors.New("use a duration such as 30m, 12h or 2d")
	}

	*d = LongDuration(parsed)
	return nil
}

func (d *LongDuration) String() string { return time.Duration(*d).String() }

// Type implements pflag.Value.
func (*LongDuration) Type() string { return "duration" }
