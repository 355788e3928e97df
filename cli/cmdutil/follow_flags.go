package cmdutil

import (
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/app/imagetag"
)

// FollowFlagNames are the flags of FollowFlags.
var FollowFlagNames = []string{"follow", "no-follow", "follow-window", "follow-interval", "follow-notify", "follow-host-access"}

// Values of --follow besides those of app.Follow.Tags.
const (
	followAsBefore = "true"    // without a value
	followProject  = "project" // the app has no settings of its own
)

// FollowFlags are the flags for app.Follow.
type FollowFlags struct {
	flags  *pflag.FlagSet
	values app.Follow
	off    bool
}

func (f *FollowFlags) register(fl *pflag.FlagSet) {
	f.flags = fl
	fl.StringVar(&f.values.Tags, "follow", "", "update automatically when the image's tag moves, or to the newest tag that matches a "+
		"`PATTERN` such as 1.x; --follow=tag drops the pattern, and --follow=project uses the project's settings")
	fl.Lookup("follow").NoOptDefVal = followAsBefore
	fl.BoolVar(&f.off, "no-follow", false, "don't update automatically, even if the project does")
	fl.StringVar(&f.values.Window, "follow-window", "",
		"only begin automatic updates within `WINDOW`, such as 02:00-04:00 (UTC) or 'Sat,Sun 22:00-02:00 Europe/Berlin'")
	fl.DurationVar((*time.Duration)(&f.values.Interval), "follow-interval", 0,
		"look for a new version every `DURATION` (default: 5m, or 5s in the cluster's own registry)")
	fl.BoolVar(&f.values.Notify, "follow-notify", false, "only report new versions, in 'status', events and alerts")
	fl.BoolVar(&f.values.HostAccess, "follow-host-access", false,
		"update automatically even if the app is privileged or uses the host's paths, devices or network; admins only")
}

// Given reports whether any of the flags was given.
func (f *FollowFlags) Given() bool {
	return f.flags != nil && slices.ContainsFunc(FollowFlagNames, f.flags.Changed)
}

// Change returns the settings that the flags make of before, as the caller's own. Flags that weren't given change nothing.
func (f *FollowFlags) Change(before app.Follow) app.Follow {
	given := f.flags.Changed
	after := before.Settings()
	switch tags := app.FollowTags(f.values.Tags); {
	case f.off, tags == app.FollowOff:
		return app.Follow{Tags: app.FollowOff}
	case tags == followProject:
		return app.Follow{}
	case f.values.Tags != "" && f.values.Tags != followAsBefore:
		after.Tags = tags
	case !before.IsOn() && f.values == (app.Follow{}): // such as --follow-notify=false
		return before
	case !before.IsOn():
		after.Tags = app.FollowTag
	}

	if given("follow-window") {
		after.Window = f.values.Window
	}
	if given("follow-interval") {
		after.Interval = f.values.Interval
	}
	if given("follow-notify") {
		after.Notify = f.values.Notify
	}
	if given("follow-host-access") {
		after.HostAccess = f.values.HostAccess
	}
	return after
}

func (f *FollowFlags) conflict(cmd *cobra.Command) error {
	for _, name := range FollowFlagNames {
		if name == "no-follow" {
			continue
		}
		if err := MutuallyExclusive(cmd, "no-follow", name); err != nil {
			return err
		}
	}
	return nil
}

// FollowPatternAt returns the index of the argument that was meant as the value in --follow 1.x, or -1. The parser
// treats the pattern as a positional argument, because the flag's value is optional.
func FollowPatternAt(cmd *cobra.Command, args []string) int {
	if dash := cmd.ArgsLenAtDash(); dash >= 0 {
		args = args[:dash]
	}
	if cmd.Flags().Lookup("follow").Value.String() != followAsBefore {
		return -1
	}

	for i, arg := range slices.Backward(args) {
		if imagetag.IsPattern(arg) && (strings.Contains(arg, ".") || (i > 0 && i == len(args)-1)) { // x alone can be a name
			return i
		}
	}
	return -1
}

// TakePattern makes the argument at FollowPatternAt the value of --follow, and returns the other arguments.
func (f *FollowFlags) TakePattern(cmd *cobra.Command, args []string) []string {
	i := FollowPatternAt(cmd, args)
	if i < 0 {
		return args
	}
	f.values.Tags = args[i]
	return slices.Delete(slices.Clone(args), i, i+1)
}
