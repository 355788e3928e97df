package apps

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/apply/compose"
	"lattice/apply/images"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
)

// configLists are the options of 'config' that print names, each with a description of the output. The first option
// that is set wins.
var configLists = [][2]string{
	{"services", "the services"}, {"volumes", "the volumes"}, {"networks", "the networks"}, {"models", "the models"},
	{"profiles", "the profiles"}, {"images", "the images"}, {"environment", "the variables that the files can use, with their values"},
}

func (c *composeCmd) config() *cobra.Command {
	var o compose.ConfigOptions
	cmd := &cobra.Command{
		Use:     "config [SERVICE…]",
		Aliases: []string{"convert"},
		Short:   "Print the project with its files merged and its variables resolved",
		Long: `Check the project, and print it with its files merged and its variables resolved. The output
contains the values of variables, which may be secret. It needs no cluster, and doesn't say what
Lattice would refuse; 'compose up --dry-run' does.`,
		Example:     c.st.Program + " compose config\n" + c.st.Program + " compose config --services",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	fl := cmd.Flags()
	format := fl.String("format", "", "`FORMAT`: yaml or json")
	output := fl.StringP("output", "o", "", "write to `FILE` instead of standard output")
	hash := fl.String("hash", "", "print a hash of the configuration of `SERVICES`, separated by commas, or of all with '*'")
	variables := fl.Bool("variables", false, "print the variables in the files, and their defaults")
	pin := fl.Bool("resolve-image-digests", false, "add to each image the digest that its tag has in its registry")
	lock := fl.Bool("lock-image-digests", false, "print only the images with their digests, as an override file")
	fl.BoolVar(&o.NoInterpolate, "no-interpolate", false, "don't replace variables")
	fl.BoolVar(&o.NoNormalize, "no-normalize", false, "don't add defaults")
	fl.BoolVar(&o.NoPathResolution, "no-path-resolution", false, "don't make paths absolute")
	fl.BoolVar(&o.NoConsistency, "no-consistency", false, "don't check that what services refer to exists")
	fl.BoolVar(&o.NoEnvResolution, "no-env-resolution", false, "don't read env_file")
	for _, list := range configLists {
		fl.Bool(list[0], false, "print "+list[1])
	}

	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		o.Services = services
		o.NoInterpolate = o.NoInterpolate || *variables
		o.AllResources = c.allResources

		config, err := source.LoadConfig(cmd.Context(), c.source(), o)
		if err != nil {
			return err
		}

		for _, w := range config.Warnings {
			c.st.Warn("%s", w)
		}
		for _, list := range configLists {
			if wanted, _ := fl.GetBool(list[0]); wanted {
				return c.printLines(config.List(list[0]), nil)
			}
		}

		switch {
		case *hash == "*":
			return c.printLines(config.Hashes(nil))
		case *hash != "":
			return c.printLines(config.Hashes(strings.Split(*hash, ",")))
		case *variables:
			return c.printVariables(config.Variables(), *format)
		case *pin || *lock:
			p, e, err := c.open(cmd.Context())
			if err != nil {
				return err
			}
			err = config.PinImages(*lock, func(image string) (string, error) { return images.Resolve(cmd.Context(), e, p.Name, image) })
			if err != nil {
				return err
			}
		}

		text, err := config.Marshal(cmp.Or(*format, "yaml"))
		switch {
		case err != nil || c.st.Quiet:
		case *output != "":
			err = os.WriteFile(*output, text, 0o666)
		default:
			_, err = c.st.Out.Write(text)
		}
		return err
	}
	return cmd
}

// printLines prints lines unless there is an error, which it returns.
func (c *composeCmd) printLines(lines []string, err error) error {
	for i := 0; i < len(lines) && err == nil; i++ {
		_, err = fmt.Fprintln(c.st.Out, c.st.Out.Sanitize(lines[i]))
	}
	return err
}

func (c *composeCmd) printVariables(byName map[string]compose.Variable, format string) error {
	switch format {
	case "json":
		return json.NewEncoder(c.st.Out).Encode(byName)
	case "yaml":
		return cmdutil.AsYAML.Encode(c.st.Out, byName)
	}
	rows := slices.SortedFunc(maps.Values(byName), func(a, b compose.Variable) int { return strings.Compare(a.Name, b.Name) })
	return writeRows(c.st, "table", "{{.Name}}\t{{.Required}}\t{{.DefaultValue}}\t{{.PresenceValue}}", rows)
}

// composeVersion is the version of Docker Compose that 'make conformance' compares us with. Scripts check it.
const composeVersion = "5.5.1"

func (c *composeCmd) version() *cobra.Command {
	cmd := &cobra.Command{
		Use:         "version",
		Short:       "Print the version of Docker Compose that these commands follow",
		Long:        "Print the version of Docker Compose that these commands follow, and Lattice's own.",
		Example:     c.st.Program + " compose version --short",
		Args:        cmdutil.RangeArgs(0, 0, ""),
		Annotations: map[string]string{knowsDryRun: ""},
	}

	format := cmd.Flags().StringP("format", "f", "pretty", "`FORMAT`: pretty or json")
	short := cmd.Flags().Bool("short", false, "print only Docker Compose's version number")
	cmd.RunE = func(*cobra.Command, []string) error {
		line := fmt.Sprintf("Lattice %s, compatible with Docker Compose version v%s", cmdutil.CurrentVersion(), composeVersion)
		if *short {
			line = composeVersion
		} else if *format == "json" {
			line = fmt.Sprintf(`{"version":"v%s","lattice":%q}`, composeVersion, cmdutil.CurrentVersion())
		}
		return c.printLines([]string{line}, nil)
	}
	return cmd
}

// unavailable returns stubs that suggest alternatives for the Docker Compose commands that Lattice doesn't have.
func (c *composeCmd) unavailable() (all []*cobra.Command) {
	for name, advice := range map[string]string{
		"commit":  "put the changes in a Dockerfile, and build it with 'ltc compose build'",
		"export":  "copy the files that you need with 'ltc compose cp SERVICE:PATH DIR'",
		"publish": "Compose files aren't kept in registries here: keep them in Git",
		"bridge":  "it converts projects for Kubernetes; 'ltc compose config' prints one for other converters",
		"alpha":   "these are Docker's experiments",
	} {
		all = append(all, &cobra.Command{
			Use:                name,
			Short:              "Not available in Lattice",
			Hidden:             true,
			DisableFlagParsing: true,
			Annotations:        map[string]string{knowsDryRun: ""},
			RunE: func(*cobra.Command, []string) error {
				return &cmdutil.Failure{Code: cmdutil.ExitFailed, Err: fmt.Errorf("'compose %s' isn't available in Lattice", name), Hint: advice}
			},
		})
	}

	return all
}
