package images

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/buildpacks"
	"lattice/app/human"
	"lattice/apply/images"
	"lattice/cli/cmdutil"
	"lattice/registry/archive"
)

// dropletCommands returns the commands by which the Lattice of 2015 built images. A
// droplet NAME is the image cluster/NAME.
func dropletCommands(st *cmdutil.Streams) []*cobra.Command {
	return []*cobra.Command{newBuildDroplet(st), newListDroplets(st), newRemoveDroplet(st), newExportDroplet(st), newImportDroplet(st)}
}

// oldBuildpacks maps the names that the Lattice of 2015 had for buildpacks to Paketo's.
func oldBuildpacks() map[string]string {
	return map[string]string{
		"go": "paketo-buildpacks/go", "java": "paketo-buildpacks/java", "python": "paketo-buildpacks/python", "ruby": "paketo-buildpacks/ruby",
		"nodejs": "paketo-buildpacks/nodejs", "php": "paketo-buildpacks/php",
		"binary": "paketo-buildpacks/procfile", "staticfile": "paketo-buildpacks/web-servers",
	}
}

func newBuildDroplet(st *cmdutil.Streams) *cobra.Command {
	var f buildFlags
	var dir string
	cmd := &cobra.Command{
		Use:     "build-droplet DROPLET BUILDER",
		Aliases: []string{"bd"},
		Short:   "Build an image with buildpacks, like 'image build --builder'",
		Long: `Build the image cluster/DROPLET from a directory with buildpacks, like 'image build --builder'.

BUILDER is an image with buildpacks ('builders' lists some) or one of these names: go, java,
python, ruby, nodejs, php, binary and staticfile, which
select a Paketo buildpack.`,
		Example: st.Program + " build-droplet web go -p ./web\n" + st.Program + " launch-droplet web web",
		Args:    cmdutil.RangeArgs(2, 2, "DROPLET and BUILDER"),
	}

	f.register(cmd)
	for _, name := range []string{"builder", "file", "build-arg", "target"} {
		cmd.Flags().Lookup(name).Hidden = true
	}

	cmd.Flags().StringVarP(&dir, "path", "p", ".", "build the directory `DIR`")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f.builder = args[1]
		if strings.Contains(f.builder, "://") {
			return cmdutil.UsageError(cmd,
				"%s is a Cloud Foundry buildpack, which isn't supported: use an image with Cloud Native Buildpacks; '%s image builders' lists some",
				f.builder, st.Program)
		}

		if pack, old := oldBuildpacks()[f.builder]; old {
			f.builder = buildpacks.AutoBuilder
			f.packs = append(f.packs, pack)
		}

		r, err := f.request(cmd, args[0], dir, st.InChosenProject("any"))
		if err != nil {
			return err
		}
		r.Named = true

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if _, err := images.Build(cmd.Context(), st.Engine(b), r, dir, images.BuildTarget{Platforms: f.platforms}); err != nil {
			return err
		}

		st.Success(args[0], "Build completed")
		st.Info("Next: %s launch-droplet APP %s", st.Program, args[0])
		return nil
	}
	return cmd
}

func newListDroplets(st *cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(st, &cobra.Command{
		Use:     "list-droplets",
		Aliases: []string{"lsd"},
		Short:   "List images that were built or pushed, newest first",
		Example: st.Program + " list-droplets\n" + st.Program + " list-droplets --output json",
	}, cmdutil.List[app.StoredImage]{
		Items: "droplets",
		Fetch: droplets,
		Table: dropletTable,
		Name:  func(i app.StoredImage) string { return strings.TrimPrefix(i.Name, app.ClusterImagePrefix) },
	})
}

func dropletTable(all []app.StoredImage) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Droplet", "Created at", "Size")
	for _, i := range all {
		at := "-"
		if i.BuildInfo != nil {
			at = i.BuildInfo.At.Local().Format(time.DateTime)
		}
		for _, tag := range i.Tags {
			name := strings.TrimSuffix(strings.TrimPrefix(i.Name, app.ClusterImagePrefix)+":"+tag, ":latest")
			t.Row(cmdutil.Styled(name, cmdutil.Bold), at, human.Size(i.Bytes))
		}
	}

	return &t
}

// droplets returns the images that were built or pushed, newest first.
func droplets(c *client.Client, ctx context.Context) ([]app.StoredImage, error) {
	all, err := c.Images(ctx)
	all = slices.DeleteFunc(all, func(i app.StoredImage) bool { return i.Cached })
	at := func(i app.StoredImage) time.Time {
		if i.BuildInfo != nil {
			return i.BuildInfo.At
		}
		return time.Time{}
	}
	slices.SortStableFunc(all, func(a, b app.StoredImage) int { return at(b).Compare(at(a)) })
	return all, err
}

func newRemoveDroplet(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "remove-droplet DROPLET",
		Aliases: []string{"rd"},
		Short:   "Delete an unused built image with all its tags",
		Example: st.Program + " remove-droplet web",
		Args:    cmdutil.RangeArgs(1, 1, "DROPLET"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
			if err := removeImage(ctx, c, "", app.ClusterImagePrefix+strings.TrimPrefix(args[0], app.ClusterImagePrefix)); err != nil {
				return fmt.Errorf("remove the droplet %s: %w", args[0], err)
			}
			st.Success(args[0], "Droplet removed")
			return nil
		}),
	}
}

func newExportDroplet(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "export-droplet DROPLET",
		Aliases: []string{"ed"},
		Short:   "Save a built image to a file, like 'docker save'",
		Long:    "Save the image cluster/DROPLET to DROPLET.tar in the current directory, like 'docker save'.",
		Example: st.Program + " export-droplet web",
		Args:    cmdutil.RangeArgs(1, 1, "DROPLET"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := cmdutil.CurrentTarget()
			if err != nil {
				return err
			}

			c, err := cmdutil.Dial(t)
			if err != nil {
				return err
			}

			name := strings.TrimPrefix(args[0], app.ClusterImagePrefix)
			file := strings.NewReplacer("/", "-", ":", "-").Replace(name) + ".tar"
			base, via := c.RegistryEndpoint()
			if err := archive.Save(cmd.Context(), archive.Remote{Host: base.Host, Repo: name, Token: t.Token, Transport: via}, file); err != nil {
				if os.IsPermission(err) {
					return cmdutil.Fail(cmdutil.ExitFile, err)
				}
				return cmdutil.Fail(cmdutil.ExitCommand, err)
			}

			st.Success(file, "Droplet '%s' exported to %s.", args[0], file)
			return nil
		},
	}
}

func newImportDroplet(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "import-droplet DROPLET FILE",
		Aliases: []string{"id"},
		Short:   "Upload an image file, like 'image push'",
		Example: st.Program + " import-droplet web web.tar",
		Args:    cmdutil.RangeArgs(2, 2, "DROPLET and FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := PushImage(cmd.Context(), st, args[1], args[0], ""); err != nil {
				return err
			}
			st.Success(args[0], "Imported %s", args[0])
			return nil
		},
	}
}
