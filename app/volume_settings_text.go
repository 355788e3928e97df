package app

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"lattice/app/human"
)

// A VolumeSetting describes the text form of a field of VolumeSettings, as used in flags and Compose files.
type VolumeSetting struct {
	Name string // of the flag
	Help string // the flag's help; a word in backquotes names the value

	// Set parses text into the corresponding field of s. The text Inherited clears the field.
	Set func(s *VolumeSettings, text string) error
	// Text is the opposite of Set.
	Text func(s VolumeSettings) string
}

// Inherited is the text of a VolumeSetting that is left to less specific settings.
const Inherited = "inherit"

// VolumeSettingsTable returns all settings, in display order.
func VolumeSettingsTable() []VolumeSetting {
	return []VolumeSetting{
		volumeSetting("snapshots", "allow snapshots and take one before each update: `MODE` is on or off",
			func(s *VolumeSettings) **bool { return &s.Snapshots }, eitherWord("on", "off"), wordFor("on", "off")),
		volumeSetting("snapshot-every", "also take snapshots on a schedule: `CRON` as for 'schedule', in UTC, or off",
			func(s *VolumeSettings) **string { return &s.SnapshotSchedule }, parseSnapshotSchedule, func(cron string) string {
				return map[bool]string{true: "off", false: cron}[cron == ""]
			}),
		volumeSetting("keep-snapshots", fmt.Sprintf("keep `N` automatic snapshots of each kind (default: %d)", DefaultKeepSnapshots),
			func(s *VolumeSettings) **int { return &s.KeepSnapshots }, parseWholeNumber, strconv.Itoa),
		volumeSetting("copies", fmt.Sprintf("keep copies on `N` other cells, 0 to %d (--failover auto: 2 if there is room)", MaxVolumeCopies),
			func(s *VolumeSettings) **int { return &s.Copies }, parseWholeNumber, strconv.Itoa),
		volumeSetting("failover", "when the volume's machine is lost, start on a copy by itself or on request: `MODE` is auto or manual",
			func(s *VolumeSettings) **bool { return &s.AutoFailover }, eitherWord("auto", "manual"), wordFor("auto", "manual")),
		volumeSetting("size", "limit each volume to `SIZE`, such as 512M or 10G, or none",
			func(s *VolumeSettings) **int { return &s.SizeMB }, parseVolumeSize, func(mb int) string {
				return map[bool]string{true: "none", false: human.ExactSize(int64(mb))}[mb == 0]
			}),
	}
}

func volumeSetting[T any](
	name, help string, field func(*VolumeSettings) **T, parse func(string) (T, error), format func(T) string,
) VolumeSetting {
	set := func(s *VolumeSettings, text string) error {
		if text == Inherited {
			*field(s) = nil
			return nil
		}
		value, err := parse(text)
		if err == nil {
			*field(s) = &value
		}
		return err
	}

	return VolumeSetting{name, help, set, func(s VolumeSettings) string {
		if value := *field(&s); value != nil {
			return format(*value)
		}
		return Inherited
	}}
}

// eitherWord returns a parser for a choice between two words. YAML's true and false are accepted too.
func eitherWord(yes, no string) func(string) (bool, error) {
	return func(text string) (bool, error) {
		if !slices.Contains([]string{yes, no, "true", "false"}, text) {
			return false, fmt.Errorf("must be %s or %s", yes, no)
		}
		return text == yes || text == "true", nil
	}
}

func wordFor(yes, no string) func(bool) string {
	return func(b bool) string { return map[bool]string{true: yes, false: no}[b] }
}

func parseSnapshotSchedule(text string) (string, error) {
	if text == "off" || text == "false" {
		return "", nil
	}
	return text, nil
}

func parseWholeNumber(text string) (int, error) {
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0, errors.New("must be a whole number")
	}
	return int(n), nil
}

// parseVolumeSize returns MiB. A number needs a unit, because flags would count MiB, and Compose files bytes.
func parseVolumeSize(text string) (int, error) {
	if text == "none" || text == "0" {
		return 0, nil
	}

	number := strings.TrimSuffix(strings.TrimSuffix(strings.ToUpper(text), "B"), "I")
	for unit, factor := range map[string]float64{"M": 1, "G": 1 << 10, "T": 1 << 20} {
		digits, hasUnit := strings.CutSuffix(number, unit)
		if n, err := strconv.ParseFloat(digits, 64); hasUnit && err == nil && n > 0 && n*factor <= MaxSizeMB {
			return int(math.Ceil(n * factor)), nil
		}
	}
	return 0, errors.New("must be a size with a unit, such as 512M or 10G, up to 16T, or none")
}

// String lists the settings that aren't inherited, such as "copies 1, size 10G".
func (s VolumeSettings) String() string {
	var all []string
	for _, f := range VolumeSettingsTable() {
		if text := f.Text(s); text != Inherited {
			all = append(all, f.Name+" "+text)
		}
	}
	return strings.Join(all, ", ")
}

// String describes p, such as "snapshots, copies on 1 other cell, automatic failover".
func (p VolumePolicy) String() string {
	if !p.Snapshots {
		return "a plain directory"
	}

	text := "snapshots"
	if p.SnapshotSchedule != "" {
		text += " (" + p.SnapshotSchedule + ")"
	}
	if p.ExtraCopy {
		text += ", copies on up to 2 other cells"
	} else if p.Copies > 0 {
		text += fmt.Sprint(", copies on ", human.Count(p.Copies, "other cell"))
	}
	if p.AutoFailover {
		text += ", automatic failover"
	}
	if p.SizeMB > 0 {
		text += ", a limit of " + human.ExactSize(int64(p.SizeMB))
	}
	return text
}
