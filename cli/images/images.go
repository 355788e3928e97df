package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
	"lattice/cli/cmdutil"
	"lattice/registry/archive"
)

func newImages(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "image",
		Short: "Build, push and list images",
		Long:  "Manage the images in the cluster's registry: images that were pushed or built, and cached images from external registries.",
		Example: st.Program + " images\n" + st.Program + " image build web .\n" + st.Program + " image remove cluster/web\n" +
			st.Program + " image prune --unused 24h",
	}
	cmd.AddCommand(newImageList(st), newBuild(st), newBuilders(st), newPush(st), newImagesPrune(st), newImagesRemove(st))
	return cmd
}

func newImageList(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List the images in the cluster's registry", Example: st.Program + " images"}
	return cmdutil.ListCommand(st, cmd, cmdutil.List[app.StoredImage]{
		Items: "images",
		Fetch: (*client.Client).Images,
		Table: imagesTable,
		Name:  imageName,
		None:  "No images. '" + st.Program + " image push FILE' adds one. Images of other registries are cached when an app first uses them.",
	})
}

func imagesTable(all []app.StoredImage) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Image", "Tags", "Digest", "Size", "From", "On cells", "Last used", "Used by")
	for _, i := range all {
		from, used := "here", "–"
		if i.Cached {
			from = "other registry"
		}
		if i.BuildInfo != nil {
			from = "built of " + i.BuildInfo.Source
		}
		if !i.UsedAt.IsZero() {
			used = human.Age(time.Since(i.UsedAt)) + " ago"
		}

		users := strings.Join(i.UsedBy, ",")
		if users == "" && len(i.TaggedIn) > 0 {
			users = "Compose project " + strings.Join(i.TaggedIn, ",")
		}
		t.Row(cmdutil.Styled(i.Name, cmdutil.Bold), cmdutil.OrDash(strings.Join(i.Tags, ",")), human.ShortDigest(i.Digest),
			human.Size(i.Bytes), from, cmdutil.OrDash(someText(i.Cells)), used, cmdutil.OrDash(users))
	}

	return &t
}

// imageName returns NAME:TAG, or NAME@DIGEST for an untagged image.
func imageName(i app.StoredImage) string {
	if len(i.Tags) == 0 {
		return i.Name + "@" + i.Digest
	}
	return i.Name + ":" + i.Tags[0]
}

// someText lists up to three names and counts the rest.
func someText(names []string) string {
	const few = 3
	if len(names) <= few {
		return strings.Join(names, ",")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ","), len(names)-few)
}

func newImagesPrune(st *cmdutil.Streams) *cobra.Command {
	r := api.PruneRequest{}
	unused := 30 * 24 * time.Hour
	cmd := &cobra.Command{
		Use:   "prune",
		Short: "Delete unused images from the brain and cells",
		Long: `Delete unused images from the brain and cells.

On the brain, images that an app runs or can roll back to are kept, and so are tagged
images that were pushed, unless --pushed is given. Each cell keeps the images that its instances use.

With --project, only that project's images are deleted, and only on the brain. Its editors can do
that to make room in its quota.

This also happens automatically for images that were unused for --image-age (30 days),
and sooner when the disk is fuller than --image-disk (85 %).`,
		Example: st.Program + " image prune --dry-run\n" + st.Program + " image prune --unused 0s --pushed\n" +
			st.Program + " image prune --build-cache\n" + st.Program + " image prune --project shop --unused 0s",
		Args: cmdutil.RangeArgs(0, 0, ""),
	}

	cmd.Flags().DurationVar(&unused, "unused", unused, "only delete images that were unused for `DURATION`")
	cmd.Flags().BoolVar(&r.IncludePushed, "pushed", false, "also delete tagged images that were pushed, and those that Compose projects keep")
	cmd.Flags().BoolVar(&r.BuildCache, "build-cache", false, "also empty the cache of Dockerfile builds on all cells")
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "show what would be deleted, without doing it")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
		r.UnusedFor = app.Duration(unused)
		p, err := prune(ctx, c, st.Project, r)
		if err != nil {
			return fmt.Errorf("prune the images: %w", err)
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, p)
		}

		if len(p.Images) > 0 || st.Quiet {
			if err := cmdutil.PrintList(st, *out, p.Images, imageName, imagesTable, ""); err != nil || st.Quiet {
				return err
			}
		}

		verb := "Deleted"
		if r.DryRun {
			verb = "Would delete"
		}

		fmt.Fprintf(st.Out, "%s %s, up to %s, on the brain.\n", verb, human.Count(len(p.Images), "image"), human.Size(p.Bytes))
		if n := len(p.Cells); n > 0 && !r.DryRun {
			what := "unused images"
			if r.BuildCache {
				what += " and the build cache"
			}
			fmt.Fprintf(st.Out, "%s %s %s in the background.\n",
				human.Count(n, "cell"), map[bool]string{true: "deletes", false: "delete"}[n == 1], what)
		}
		return nil
	})
	return cmd
}

// prune deletes a project's images, or the whole cluster's if the project is "".
func prune(ctx context.Context, c *client.Client, project string, r api.PruneRequest) (app.PruneResult, error) {
	if project == "" {
		return c.PruneImages(ctx, r)
	}
	return c.PruneProjectImages(ctx, project, r)
}

func newImagesRemove(st *cmdutil.Streams) *cobra.Command {
	remove := func(c *client.Client, ctx context.Context, ref string) error {
		return removeImage(ctx, c, st.Project, ref)
	}
	return &cobra.Command{
		Use:   "remove IMAGE…",
		Short: "Delete images from the cluster's registry",
		Long: `Delete images from the cluster's registry. IMAGE is NAME:TAG or NAME@DIGEST as in 'images', or NAME for
all its versions. An image that an app runs or can roll back to can't be deleted. Cells delete their copies
when they need room. With --project, editors can remove the images of that project.`,
		Example: st.Program + " image remove cluster/web:v1\n" + st.Program + " image remove nginx",
		Args:    cmdutil.RangeArgs(1, -1, "at least one IMAGE"),
		RunE:    cmdutil.RemoveEach(st, "images", remove, "%s removed."),
	}
}

// removeImage deletes a version of an image, or all versions if ref is just a name, unless any is in use.
func removeImage(ctx context.Context, c *client.Client, project, ref string) error {
	all, err := c.Images(ctx)
	if err != nil {
		return fmt.Errorf("list the images: %w", err)
	}

	r := api.PruneRequest{IncludePushed: true}
	for _, i := range all {
		tagged := slices.ContainsFunc(i.Tags, func(tag string) bool { return ref == i.Name+":"+tag })
		if !tagged && !slices.Contains([]string{i.Name, i.Name + "@" + i.Digest, i.Name + "@" + human.ShortDigest(i.Digest)}, ref) {
			continue
		}

		switch {
		case len(i.UsedBy) > 0:
			return &cmdutil.Failure{
				Code: cmdutil.ExitCommand,
				Err:  fmt.Errorf("%s runs %s, or can roll back to it", strings.Join(i.UsedBy, ", "), imageName(i)),
				Hint: "remove the app first",
			}
		case tagged && len(i.Tags) > 1:
			return &cmdutil.Failure{
				Code: cmdutil.ExitCommand,
				Err:  fmt.Errorf("%s has several tags: %s", ref, strings.Join(i.Tags, ", ")),
				Hint: "to delete it with all of them, write " + i.Name + "@" + human.ShortDigest(i.Digest),
			}
		}

		r.Image = i.Name
		if ref != i.Name {
			r.Digest = i.Digest
		}
	}
	if r.Image == "" {
		return fmt.Errorf("image %q %w", ref, app.ErrNotFound)
	}

	p, err := prune(ctx, c, project, r)
	if err == nil && project != "" && len(p.Images) == 0 {
		return fmt.Errorf("the image %s doesn't belong to the project %s, or is needed elsewhere: ask an admin to remove it", ref, project)
	}
	return err
}

func newPush(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "push FILE [NAME[:TAG]]",
		Short: "Push an image file to the cluster's registry",
		Long: `Push an image file to the cluster's registry: one that 'docker save' wrote, or an OCI
archive. Only missing layers are uploaded. Apps refer to the image as cluster/NAME.
'docker push' and skopeo work as well, with your token as the password.

To deploy source code with 'git push', see '` + st.Program + ` help releases'.`,
		Example: "docker save web:1 -o web.tar && " + st.Program + " image push web.tar && " + st.Program + " create web cluster/web:1",
		Args:    cmdutil.RangeArgs(1, 2, "FILE and NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := ""
			if len(args) > 1 {
				name = args[1]
			}

			full, err := PushImage(cmd.Context(), st, args[0], name, "")
			if errors.Is(err, errUnnamed) {
				return cmdutil.UsageError(cmd, "%v", err)
			}
			if err != nil {
				return err
			}

			fmt.Fprintln(st.Out, full)
			st.Info("Next: %s create APP %s", st.Program, full)
			return nil
		},
	}
	return cmd
}

// errUnnamed is returned when neither the user nor the file names the image.
var errUnnamed = errors.New("doesn't contain an image name: add NAME")

// PushImage pushes an image file and returns the image's name in the cluster: want,
// or else the name in the file, or else fallback.
func PushImage(ctx context.Context, st *cmdutil.Streams, file, want, other string) (string, error) {
	t, err := cmdutil.CurrentTarget()
	if err != nil {
		return "", err
	}

	c, err := cmdutil.Dial(t)
	if err != nil {
		return "", err
	}

	want = strings.TrimPrefix(want, app.ClusterImagePrefix)
	img, err := archive.Open(file, want)
	if err != nil {
		return "", cmdutil.Fail(cmdutil.ExitFile, err)
	}
	defer img.Close()

	if want = cmp.Or(want, img.Name, other); want == "" {
		return "", fmt.Errorf("%s %w", file, errUnnamed)
	}

	who, err := c.Session(ctx)
	if err != nil {
		return "", err
	}

	_, project := app.SplitName(st.InChosenProject("any"))
	want = apply.RepoFor(want, who.Projects, project)
	base, via := c.RegistryEndpoint()
	_, err = img.Push(ctx, archive.Remote{
		Host:      base.Host,
		Repo:      want,
		Token:     t.Token,
		Transport: via,
		Progress:  st.TransferProgress("pushing " + want),
	})
	if err != nil {
		return "", err
	}
	if st.Err.TTY {
		io.WriteString(st.Err, "\r\x1b[K")
	}
	return app.ClusterImagePrefix + want, nil
}
