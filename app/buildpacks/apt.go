package buildpacks

// Special forms in Build.Buildpacks.
const (
	OptionalBuildpack  = "?"     // after an ID: the build goes on if the builder lacks it, or it doesn't support the source
	AptBuildpack       = "*/apt" // the builder's buildpack that installs the packages in an Aptfile, from any publisher
	DetectedBuildpacks = "*"     // as the last one: those that the builder detects, after the others
)

// AptAdvice says what to do if a builder has no AptBuildpack.
const AptAdvice = "Add paketo-buildpacks/apt to a builder and choose it with `cf push -s IMAGE`, " +
	"or install the packages in a Dockerfile and push without naming buildpacks. " +
	"If the app doesn't need the packages, list apt.yml in .cfignore"
