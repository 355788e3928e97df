package serve

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/cli/cmdutil"
	"lattice/node/config"
)

func newConfig(st *cmdutil.Streams) *cobra.Command {
	cmd := newConfigOf(st, "up", "a brain and cell in one", config.AddUpFlags, upSettings)
	cmd.Use = "config"
	cmd.Hidden = false
	cmd.Short = "Show this machine's configuration"
	cmd.Long = `Show the configuration that 'up', 'brain' or 'cell' would use on this machine, and
where each setting comes from. Flags take precedence, followed by environment variables
(LATTICE_…), the configuration file and the defaults. Pass the same flags and environment as to the
real command. Secrets are masked. Use 'config brain' or 'config cell' for those roles; the default is 'up'.`
	cmd.Example = st.Program + " config\n" + st.Program + " config brain --config lattice.yaml\n" +
		"LATTICE_ZONE=z2 " + st.Program + " config cell -o json"
	cmd.AddCommand(
		newConfigOf(st, "up", "a brain and cell in one", config.AddUpFlags, upSettings),
		newConfigOf(st, "brain", "a brain", config.AddBrainFlags, brainSettings),
		newConfigOf(st, "cell", "a cell", config.AddCellFlags, cellSettings),
	)
	return cmd
}

func upSettings(fs *pflag.FlagSet, file string) ([]config.Setting, error) {
	c, err := config.Up(fs, file)
	return c.Brain.Settings, err
}

func brainSettings(fs *pflag.FlagSet, file string) ([]config.Setting, error) {
	c, err := config.Brain(fs, file)
	return c.Settings, err
}

func cellSettings(fs *pflag.FlagSet, file string) ([]config.Setting, error) {
	c, err := config.Cell(fs, file)
	return c.Settings, err
}

// newConfigOf returns the command that shows the settings of a role. Invalid settings are listed like the others,
// followed by their errors.
func newConfigOf(st *cmdutil.Streams, use, what string, flags func(*pflag.FlagSet), read func(
	*pflag.FlagSet, string,
) ([]config.Setting, error)) *cobra.Command {
	var file string
	// 'config' documents them
	cmd := &cobra.Command{Use: use, Short: "Show the settings of " + what, Args: cmdutil.OnlySubcommands, Hidden: true}
	flags(cmd.Flags())
	cmd.Flags().StringVar(&file, "config", "", "read settings from `FILE` (YAML, TOML or JSON); keys are the names of the flags")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		settings, wrong := read(cmd.Flags(), file)
		if *out != cmdutil.AsTable {
			if err := out.Encode(st.Out, append([]config.Setting{}, settings...)); err != nil {
				return err
			}
			return wrong
		}

		if len(settings) > 0 {
			if err := cmdutil.PrintList(st, *out, settings, func(s config.Setting) string { return s.Key }, settingsTable, ""); err != nil {
				return err
			}
		}
		return wrong
	}
	return cmd
}

func settingsTable(settings []config.Setting) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Setting", "Value", "From")
	for _, s := range settings {
		value := cmdutil.OrDash(s.Value)
		if s.Value == "" && s.DefaultText != "" {
			value = "(" + s.DefaultText + ")"
		}
		t.Row(cmdutil.Styled(s.Key, cmdutil.Bold), value, s.Origin)
	}
	return &t
}
