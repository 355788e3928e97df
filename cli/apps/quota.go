package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/appform"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

// A projectQuota is the quota and the usage of a project.
type projectQuota struct {
	Name            string          `json:"name"`
	Quota           app.Quota       `json:"quota"`
	SharedQuota     app.SharedQuota `json:"shared_quota,omitzero"`
	DefaultMemoryMB int             `json:"default_memory_mb,omitempty"` // see app.Project.DefaultLimitMB
	Usage           app.QuotaUsage  `json:"usage"`
	BuildMemoryMB   int             `json:"build_memory_mb,omitempty"` // as in app.Project
	BuildDiskMB     int             `json:"build_disk_mb,omitempty"`
}

func newProjectsQuota(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "quota [PROJECT]",
		Short: "Show or set a project's quota",
		Long: `Show or set a project's quota for memory, instances, volumes and images. Without flags, print the
quota and current usage; without PROJECT, do that for all projects. The value none removes a limit.

The instances of running apps count, and so do unfinished tasks and builds. Memory is the sum
of their limits. Under a memory quota, apps and tasks without a limit get the default one. With
--volume-size, every volume needs a size limit, which 'volume set' gives it. If the project has no
default for that, it gets one of 1G. Images are what the project has pushed, built, pulled and uploaded.

Changes that would exceed a quota are refused, even for admins. Lowering a quota doesn't stop
the project's own instances, but it stops forks that no longer fit. Deleted volumes that no longer fit
go for good: the command names them, and in a terminal it asks first.`,
		Example: st.Program + " project quota shop --memory 4G --instances 20 --volumes 5\n" +
			st.Program + " project quota shop --instances none\n" +
			st.Program + " project quota",
		Args: cmdutil.RangeArgs(0, 1, "PROJECT"),
	}

	var change api.QuotaChange
	cmd.Flags().Var(limitFlag{&change.MemoryMB, appform.ParseMegabytes}, "memory", "total `SIZE` of all memory limits, such as 512M or 4G")
	cmd.Flags().Var(limitFlag{&change.Instances, parseCount}, "instances", "at most `N` instances, tasks and builds")
	cmd.Flags().Var(limitFlag{&change.Volumes, parseCount}, "volumes", "at most `N` named volumes")
	cmd.Flags().Var(limitFlag{&change.VolumeMB, appform.ParseMegabytes}, "volume-size", "total `SIZE` of the size limits of all volumes")
	cmd.Flags().Var(limitFlag{&change.ImageMB, appform.ParseMegabytes}, "images", "total `SIZE` of its images and uploaded files")
	cmd.Flags().Var(limitFlag{&change.DefaultMemoryMB, appform.ParseMegabytes}, "default-memory",
		fmt.Sprintf("memory limit `SIZE` for apps and tasks that have none (default: %dM)", app.DefaultMemoryMB))
	cmd.Flags().Var(limitFlag{&change.BuildMemoryMB, appform.ParseMegabytes}, "build-memory",
		"memory limit `SIZE` for each build (default: half of a cell's free memory, from 1G to 8G)")
	cmd.Flags().Var(limitFlag{&change.BuildDiskMB, appform.ParseMegabytes}, "build-disk", "disk limit `SIZE` for each build (default: 8G)")
	force := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		changes := change != api.QuotaChange{}
		if changes && len(args) == 0 {
			return cmdutil.UsageError(cmd, "name the PROJECT whose quota you want to change")
		}
		if changes {
			if err := changeQuota(ctx, st, c, args[0], change, st.CanPrompt() && !*force); err != nil {
				return err
			}
		}

		all, err := listQuotas(ctx, c)
		if err != nil {
			return fmt.Errorf("list the projects: %w", err)
		}

		if len(args) > 0 {
			all = slices.DeleteFunc(all, func(q projectQuota) bool { return q.Name != args[0] })
			if len(all) == 0 && !changes {
				return &cmdutil.Failure{
					Code: cmdutil.ExitCommand,
					Err:  fmt.Errorf("project %q %w", args[0], app.ErrNotFound),
					Hint: "'" + st.Program + " projects' lists the projects",
				}
			}
		}

		err = cmdutil.PrintList(st, *out, all, func(q projectQuota) string { return q.Name }, quotasTable, "No apps and no quotas.")
		for _, q := range all {
			q.explain(st)
		}
		return err
	})
	return cmd
}

// changeQuota changes a project's quota, and says which deleted data that leaves no room for.
func changeQuota(ctx context.Context, st *cmdutil.Streams, c *client.Client, project string, q api.QuotaChange, asks bool) error {
	change := api.ProjectChange{Quota: &q}
	var plan api.ProjectChangePlan
	var err error
	if q.Volumes != nil || q.VolumeMB != nil {
		// A brain that is too old for this dry run keeps no deleted data.
		if plan, err = c.DryRunChangeProject(ctx, project, change); err != nil && !errors.Is(err, api.ErrOldBrain) {
			return fmt.Errorf("change the project %s: %w", project, err)
		}
	}

	var going []string
	for _, k := range plan.DeletesForGood {
		going = append(going, fmt.Sprintf("%s (deleted at %s)", k.From, cmdutil.LocalTime(k.At)))
	}
	if asks && len(going) > 0 {
		if err := st.ConfirmEffect("leave no room for the kept data of "+strings.Join(going, ", ")+", and delete it for good", ""); err != nil {
			return err
		}
	}

	if _, err := c.ChangeProject(ctx, project, change); err != nil {
		return fmt.Errorf("change the project %s: %w", project, err)
	}
	for _, volume := range going {
		st.Warn("The quota has no room for the kept data of %s, so that is gone for good.", volume)
	}
	return nil
}

func listQuotas(ctx context.Context, c *client.Client) ([]projectQuota, error) {
	projects, err := c.Projects(ctx)
	var all []projectQuota
	for _, p := range projects {
		all = append(all, projectQuota{p.Name, p.Quota, p.SharedQuota, p.DefaultLimitMB(), p.Usage, p.BuildMemoryMB, p.BuildDiskMB})
	}
	return all, err
}

func quotasTable(all []projectQuota) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Project", "Memory", "Instances", "Volumes", "Images", "Default memory")
	for _, q := range all {
		limit := ""
		if q.DefaultMemoryMB > 0 {
			limit = memoryText(q.DefaultMemoryMB)
		}
		t.Row(cmdutil.Styled(q.Name, cmdutil.Bold), usedText(q.Usage.MemoryMB, q.Quota.MemoryMB, memoryText),
			usedText(q.Usage.Instances, q.Quota.Instances, strconv.Itoa), usedText(q.Usage.Volumes, q.Quota.Volumes, strconv.Itoa),
			usedText(q.Usage.ImageMB, q.Quota.ImageMB, memoryText), cmdutil.OrDash(limit))
	}
	return &t
}

func memoryText(mb int) string { return human.Size(int64(mb) << 20) }

func usedText(used int, limit *int, text func(int) string) string {
	switch {
	case limit == nil:
		return text(used)
	case used > *limit:
		return text(used) + " of " + text(*limit) + " (over)"
	}
	return text(used) + " of " + text(*limit)
}

// explain prints what the table doesn't show.
func (q projectQuota) explain(st *cmdutil.Streams) {
	if shared := q.SharedQuota; shared.IsSet() {
		limit := func(n *int, text func(int) string) string {
			if n == nil {
				return "no limit"
			}
			return text(*n)
		}
		st.Info("%s also shares the quota of its cf organization: memory %s, instances %s.",
			q.Name, limit(shared.MemoryMB, memoryText), limit(shared.Instances, strconv.Itoa))
	}

	if q.BuildMemoryMB > 0 {
		st.Info("Each build in %s gets up to %s of memory.", q.Name, memoryText(q.BuildMemoryMB))
	}
	if q.BuildDiskMB > 0 {
		st.Info("Each build in %s gets %s of disk.", q.Name, memoryText(q.BuildDiskMB))
	}
	if q.Quota.VolumeMB != nil {
		st.Info("The size limits of the volumes of %s add up to %s.", q.Name, usedText(q.Usage.VolumeMB, q.Quota.VolumeMB, memoryText))
	}
	if q.DefaultMemoryMB > 0 && q.Usage.Unlimited > 0 {
		st.Warn("%s has %s without a memory limit from before the quota. Each counts as %s, "+
			"and gets that limit when its app is restarted, updated or scaled up.",
			q.Name, human.Instances(q.Usage.Unlimited), memoryText(q.DefaultMemoryMB))
	}
}

// limitFlag is a flag for a field of api.QuotaChange.
type limitFlag struct {
	to    **int
	parse func(string) (int, error)
}

func (f limitFlag) String() string { return "" }
func (f limitFlag) Type() string   { return "LIMIT" }

// Set implements pflag.Value.
func (f limitFlag) Set(s string) error {
	if s == "none" {
		*f.to = new(api.NoLimit)
		return nil
	}

	n, err := f.parse(s)
	if err != nil {
		return fmt.Errorf("%w, or none", err)
	}

	*f.to = &n
	return nil
}

func parseCount(s string) (int, error) {
	n, err := strconv.ParseUint(s, 10, 31)
	if err != nil {
		return 0, errors.New("must be a whole number")
	}
	return int(n), nil
}
