package source

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/manifest"
)

// GivenImages are images that were built elsewhere, such as in CI. The keys are the names of services, or of apps without their project.
type GivenImages map[string]string

// For returns the image for an app, or "".
func (g GivenImages) For(a app.App) string {
	short, _ := app.SplitName(a.Name)
	if image, exists := g[short]; exists {
		return image
	}
	return g[a.ServiceName()]
}

// Check returns a Failure if an image is for none of the apps.
func (g GivenImages) Check(apps []app.App) error {
	var names []string
	for _, a := range apps {
		short, _ := app.SplitName(a.Name)
		names = append(names, short, a.ServiceName())
	}

	for _, name := range slices.Sorted(maps.Keys(g)) {
		if !slices.Contains(names, name) {
			return &apply.Failure{
				Kind: apply.BadInput,
				Err:  fmt.Errorf("there is no app %.100q to get an image", name),
				Hint: "name one of these: " + strings.Join(apply.SortedSet(names), ", "),
			}
		}
	}
	return nil
}

// UseImages gives apps other images than the files name or build. Services that share the image of a build still do.
func (f *Files) UseImages(images GivenImages) error {
	var apps []app.App
	built := map[api.TagName]string{}
	for _, s := range f.Specs {
		apps = append(apps, s.App)
		if image := images.For(s.App); image != "" && s.Build != nil {
			built[TagOf(s)] = image
		}
	}

	for i := range f.Specs {
		s := &f.Specs[i]
		if image := cmp.Or(images.For(s.App), built[TagOf(*s)]); image != "" {
			s.App.Image = image
			s.App.Origin.Image = ""
			s.Build = nil
			s.Pull = manifest.Pull{Named: true}
		}
	}
	return images.Check(apps)
}
