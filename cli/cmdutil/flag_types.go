package cmdutil

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"lattice/app"
)

// Megabytes is a flag in MiB that also accepts 512M and 1G.
type Megabytes int

func (m *Megabytes) String() string { return strconv.Itoa(int(*m)) }
func (m *Megabytes) Type() string   { return "MB" }

// Set implements pflag.Value.
func (m *Megabytes) Set(s string) error {
	const most = 1 << 30 // MiB, that is 1 PiB
	number := strings.ToUpper(strings.TrimSpace(s))
	number = strings.TrimSuffix(strings.TrimSuffix(number, "B"), "I")
	unit := 1.0

	switch {
	case strings.HasSuffix(number, "G"):
		unit = 1024
		number = strings.TrimSuffix(number, "G")
	default:
		number = strings.TrimSuffix(number, "M")
	}

	v, err := strconv.ParseFloat(number, 64)
	mb := v * unit
	if err != nil || !(mb >= 0 && mb <= most) || mb != math.Trunc(mb) {
		return fmt.Errorf("must be a whole number of MiB, or like 512M or 1G")
	}

	*m = Megabytes(mb)
	return nil
}

// ParseMegabytes parses a size in the syntax of the memory and disk flags, and returns MiB.
func ParseMegabytes(s string) (int, error) {
	var m Megabytes
	err := m.Set(s)
	return int(m), err
}

// millicores is a flag in cores that is stored in thousandths.
type millicores int

func (m *millicores) String() string { return fmt.Sprint(float64(*m) / 1000) }
func (m *millicores) Type() string   { return "float64" }

// Set implements pflag.Value.
func (m *millicores) Set(s string) error {
	v, err := strconv.ParseFloat(s, 64)
	if err != nil || !(v >= 0 && v <= 1e6) {
		return errors.New("must be a number of cores such as 0.5, and must not be negative")
	}
	*m = millicores(v*1000 + 0.5)
	return nil
}

// optionalBool is a boolean flag that remembers whether it was set.
type optionalBool struct{ value **bool }

func (o optionalBool) String() string { return "" }
func (o optionalBool) Type() string   { return "bool" }

// Set implements pflag.Value.
func (o optionalBool) Set(s string) error {
	v, err := strconv.ParseBool(s)
	*o.value = &v
	return err
}

// portList is a flag with ports, separated by commas or repeated.
type portList []int

func (l *portList) String() string { return "" }
func (l *portList) Type() string   { return "PORTS" }

// Set implements pflag.Value.
func (l *portList) Set(s string) error {
	for text := range strings.SplitSeq(s, ",") {
		port, err := parsePort(strings.TrimSpace(text))
		if err != nil {
			return err
		}
		*l = append(*l, port)
	}
	return nil
}

// parsePort parses a TCP port.
func parsePort(s string) (int, error) {
	port, err := strconv.ParseUint(s, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("%q is not a port: must be 1 to 65535", s)
	}
	return int(port), nil
}

// ParseRoute parses HOST[/PATH][:PORT]. The port may also follow the host.
func ParseRoute(s string) (app.Route, error) {
	host, path, hasPath := strings.Cut(s, "/")
	r := app.Route{}
	var err error
	if host, r.Port, err = cutPort(host, r.Port); err != nil {
		return r, fmt.Errorf("route %q: %w", s, err)
	}

	if hasPath {
		if path, r.Port, err = cutPort(path, r.Port); err != nil {
			return r, fmt.Errorf("route %q: %w", s, err)
		}
		r.Path = "/" + path
	}
	if host == "" {
		return r, fmt.Errorf("route %q has no host: write HOST[/PATH][:PORT]", s)
	}

	r.Host = strings.ToLower(host)
	return r, nil
}

// cutPort removes the port from the end of s. A route can only have one.
func cutPort(s string, before int) (rest string, port int, err error) {
	i := strings.LastIndexByte(s, ':')
	if i < 0 {
		return s, before, nil
	}
	if before != 0 {
		return "", 0, fmt.Errorf("there is more than one port")
	}
	port, err = parsePort(s[i+1:])
	return s[:i], port, err
}
