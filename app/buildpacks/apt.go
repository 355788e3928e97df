package buildpacks

// Special forms in Build.Buildpacks.
const (
	// OptionalBuildpack, after an ID, lets the build continue if the buildpack is missing or doesn't support the
	// source.
	OptionalBuildpack  = "?"
	AptBuildpack       = "*/apt" // the builder's buildpack that installs the packages in an Aptfile, from any publisher
	DetectedBuildpacks = "*"     // as the last entry, appends the buildpacks that the builder detects
)

// AptAdvice is the advice shown when a builder has no AptBuildpack.
const AptAdvice = "Add paketo-buildpacks/apt to a builder and choose it with `cf push -s IMAGE`, " +
	"or install the packages in a Dockerfile and push without naming buildpacks. " +
	"If the app doesn't need the packages, list apt.yml in .cfignore"
