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
		port, err := app.ParsePort(strings.TrimSpace(text))
		if err != nil {
			return err
		}
		*l = append(*l, port)
	}
	return nil
}

// ParseAppCommand parses APP=COMMAND, where COMMAND is for the container's shell.
func ParseAppCommand(text string) (app.AppCommand, error) {
	name, script, _ := strings.Cut(text, "=")
	if strings.TrimSpace(script) == "" {
		return app.AppCommand{}, errors.New("use APP=COMMAND, such as web=./script.sh")
	}

	c := app.AppCommand{App: name, Command: app.ShellHook(script).Command}
	return c, c.Validate()
}
