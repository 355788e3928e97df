package app

import (
	"slices"
	"strings"
)

// A platform is an operating system and a processor architecture, written as OS/ARCH[/VARIANT], such as linux/arm64.
var platformSyntax = lazyRegexp(`^[a-z0-9_]{1,16}/[a-z0-9_]{1,16}(/[a-z0-9.]{1,8})?$`)

// IsPlatform reports whether s has the form OS/ARCH[/VARIANT].
func IsPlatform(s string) bool { return platformSyntax().MatchString(s) }

// NormalizePlatform returns the canonical spelling of a platform, so that equal platforms are equal strings:
// linux/aarch64, linux/arm64/v8 and arm64 all become linux/arm64. The empty string is unchanged.
func NormalizePlatform(s string) string {
	if s == "" {
		return ""
	}

	system, arch, ok := strings.Cut(strings.ToLower(s), "/")
	if !ok {
		system, arch = "linux", system
	}

	arch, variant, _ := strings.Cut(arch, "/")
	baseline := []string{""} // variants that every processor of the architecture has
	switch arch {
	case "amd64", "x86_64", "x86-64":
		arch = "amd64"
		baseline = append(baseline, "v1")
	case "arm64", "aarch64":
		arch = "arm64"
		baseline = append(baseline, "8", "v8", "v8.0")
	case "i386":
		arch = "386"
	}
	if slices.Contains(baseline, variant) {
		return system + "/" + arch
	}
	return system + "/" + arch + "/" + variant
}

// UnmetPlatform begins the constraint that App.UnmetConstraint returns for a cell of the wrong platform.
const UnmetPlatform = "platform "

// RunsOn reports whether the image and the rules of a allow the platform of a cell. Unknown platforms are allowed,
// because a cell reports no platform if the labels leave no room in gossip.
func (a *App) RunsOn(platform string) bool {
	wanted := a.PlacementRules.Platform
	return platform == "" || ((wanted == "" || wanted == platform) && a.imageRunsOn(platform))
}

// imageRunsOn accepts 32-bit images on amd64, but not on arm64, where many processors can't run them.
func (a *App) imageRunsOn(platform string) bool {
	has := func(p string) bool { return slices.Contains(a.ImagePlatforms, p) }
	return len(a.ImagePlatforms) == 0 || has(platform) || (platform == "linux/amd64" && has("linux/386"))
}

// PlatformKey returns a key that is equal for apps that run on the same platforms for the same reasons. The key is
// empty for apps that run on all platforms.
func (a *App) PlatformKey() string {
	if a.PlacementRules.Platform == "" {
		return strings.Join(a.ImagePlatforms, " or ")
	}
	return a.PlacementRules.Platform + ";" + strings.Join(a.ImagePlatforms, " or ")
}

// PlatformNeed explains why a is limited to some platforms, as in "its image only runs on linux/arm64".
func (a *App) PlatformNeed() string {
	image := "its image only runs on " + strings.Join(a.ImagePlatforms, " or ")
	wanted := a.PlacementRules.Platform
	switch {
	case wanted == "":
		return image
	case a.imageRunsOn(wanted):
		return "it asks for " + wanted
	}
	return "it asks for " + wanted + ", but " + image
}

// CheckPlatform returns an ErrInvalid if some cells are alive, but no live cell has a platform that a can run on.
func (a *App) CheckPlatform(cells []Cell) error {
	var have []string
	for _, c := range cells {
		switch {
		case c.State != CellAlive:
		case a.RunsOn(c.Platform):
			return nil
		default:
			have = append(have, c.Platform)
		}
	}
	if len(have) == 0 {
		return nil
	}
	return Invalid("no cell can run %s: %s; the cells are %s", a.Name, a.PlatformNeed(), strings.Join(sortedUnique(have), " and "))
}

func (p *problems) platform(s string) {
	if s != "" && !IsPlatform(NormalizePlatform(s)) {
		p.add("invalid platform %s: use one such as linux/amd64 or linux/arm64", quote(s))
	}
}
