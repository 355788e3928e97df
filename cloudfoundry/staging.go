package cloudfoundry

import (
	"archive/tar"
	"archive/zip"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/buildpacks"
)

// maxInfoBytes is how much is read of a file with a start command.
const maxInfoBytes = 32 << 10

// buildpackIDs maps the names of Cloud Foundry's buildpacks to their IDs in the builder.
func buildpackIDs() map[string]string {
	return map[string]string{
		"java_buildpack": "paketo-buildpacks/java", "nodejs_buildpack": "paketo-buildpacks/nodejs",
		"python_buildpack": "paketo-buildpacks/python",
		"go_buildpack":     "paketo-buildpacks/go", "ruby_buildpack": "paketo-buildpacks/ruby", "php_buildpack": "paketo-buildpacks/php",
		"dotnet_core_buildpack": "paketo-buildpacks/dotnet-core",
		"staticfile_buildpack":  "paketo-buildpacks/web-servers", "nginx_buildpack": "paketo-buildpacks/web-servers",
	}
}

// stage starts the build of a package's source.
func (c *call) stage(b *buildRecord, a cfApp, from lifecycle) error {
	env, err := c.groupVariables("staging")
	if err != nil {
		return err
	}

	maps.Copy(env, a.variables())
	b.Buildpacks = a.Buildpacks
	if from.Data.Buildpacks != nil {
		b.Buildpacks = withoutLogins(from.Data.Buildpacks)
	}

	guid := b.Package
	source, err := c.openArchive(c.r.Context(), guid)
	if err != nil {
		return sourceError(err)
	}
	defer source.Close()

	stack := cmp.Or(from.Data.Stack, a.Stack)
	plan, err := planStaging(source, b.Buildpacks, env)
	c.warnAll(plan.warnings)
	if err != nil {
		return err
	}

	b.Access = plan.site.access
	var build app.Build
	switch plan.kind {
	case asItIs:
		b.Launcher = launchBash
		b.Command = plan.commands[webProcess]
		if hasProfile(source) {
			b.Launcher = launchProfile
		}
		build.Inline = dockerfile(stackImage(stack, c.cfg.RunImage), "/home/vcap/app", *b)
	case withBuildpacks:
		b.Launcher = launchCNB
		b.Command = plan.commands[webProcess]
		if build, err = c.cnbBuild(a, stack, plan.order, plan.env, source); err != nil {
			return err
		}
		_, usual := buildpacks.FindBuilder(build.Builder)
		if usual && slices.Contains(plan.order, buildpacks.AptBuildpack) { // the build finds out
			c.warn("The builder %s is not known to have a buildpack for apt.yml, so staging will probably fail. %s.",
				build.Builder, buildpacks.AptAdvice)
		}
	}

	if build.Builder != "" || build.Inline != "" {
		b.Processes = withoutWeb(plan.commands)
	}
	leaveOut := func(name string) bool {
		return plan.site.hides(name) || (build.Inline != "" && name == ".dockerignore")
	}
	r, w := io.Pipe()
	go func() { // ends when r is closed
		if _, err := w.Write(nil); err != nil { // waits for the first read, so that a build that waits for a cell takes no memory
			w.CloseWithError(err)
			return
		}
		w.CloseWithError(c.writeSource(w, guid, leaveOut, plan.files))
	}()
	return c.startBuild(b, a, build, r)
}

// stackImage returns the image that the user has named as a stack, or else the usual one.
func stackImage(stack, usual string) string {
	if strings.ContainsAny(stack, "/:") {
		return strings.TrimPrefix(stack, "docker://")
	}
	return usual
}

func hasFile(source *archive, name string) bool { return source.find(name) != nil }

// hasProfile reports whether a source has scripts that run before its commands.
func hasProfile(source *archive) bool {
	return hasAny(source, []string{".profile", ".profile.d"}) || source.hasDirectory(".profile.d") // ZIP files needn't list directories
}

// writeSource converts the ZIP file of a package to a gzipped tar file, without some of its files, and with others by path.
func (s *Server) writeSource(w io.Writer, guid string, leaveOut func(name string) bool, added map[string]string) error {
	source, err := s.openArchive(context.Background(), guid) // the request is over
	if err != nil {
		return err
	}
	defer source.Close()

	gz, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
	out := tar.NewWriter(gz)
	for _, f := range source.files {
		name := path.Clean("/" + f.Name)[1:]
		if _, replaced := added[name]; name == "" || replaced || leaveOut(name) {
			continue
		}
		if err := copyFile(out, f, name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(added)) {
		if err := out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(added[name]))}); err != nil {
			return err
		}
		if _, err := io.WriteString(out, added[name]); err != nil {
			return err
		}
	}
	return errors.Join(out.Close(), gz.Close())
}

func copyFile(out *tar.Writer, f *zip.File, name string) error {
	mode := f.Mode()
	h := &tar.Header{
		Typeflag: tar.TypeReg,
		Name:     name,
		Mode:     int64(mode.Perm() | 0o600),
		ModTime:  f.Modified,
		Size:     int64(f.UncompressedSize64),
	}
	content, err := f.Open()
	if err != nil {
		return err
	}
	defer content.Close()

	switch {
	case mode.IsDir():
		h.Typeflag = tar.TypeDir
		h.Size = 0
		h.Name = name + "/"
		h.Mode = h.Mode | 0o700
	case mode&fs.ModeSymlink != 0:
		target, err := io.ReadAll(io.LimitReader(content, 4096))
		if err != nil {
			return err
		}
		h.Typeflag = tar.TypeSymlink
		h.Size = 0
		h.Linkname = string(target)
	}

	if err := out.WriteHeader(h); err != nil || h.Typeflag != tar.TypeReg {
		return err
	}

	_, err = io.Copy(out, content)
	return err
}

// follow waits up to hold for a build to end, and returns the build's latest state.
func (c *call) follow(b buildRecord, hold time.Duration) (buildRecord, error) {
	if b.State != "STAGING" {
		return b, nil
	}

	t, err := c.awaitTask(b.Task, hold)
	if isNotFound(err) {
		t = app.Task{Failed: true, Reason: "the build was deleted"}
	} else if err != nil || t.State != app.Completed {
		return b, err
	}
	if t.Failed && !c.readsSecrets() { // don't store this user's redacted view of the error
		b.State = "FAILED"
		b.Error = app.WithheldReason
		return b, nil
	}

	return c.updateBuild(b.GUID, func(now *buildRecord) {
		var result app.BuildResult
		_ = json.Unmarshal([]byte(t.Result), &result) // there is none if the build was cancelled
		if t.Failed || result.Digest == "" {
			now.State = "FAILED"
			now.Error = stagingError(cmp.Or(result.Error, t.Reason, "the build gave no image"))
			return
		}

		now.State = "STAGED"
		now.Droplet = cmp.Or(now.Droplet, app.NewGUID())
		now.Image = b.Image + "@" + result.Digest
		now.Command = cmp.Or(now.Command, result.Processes[webProcess])
		now.Processes = withBuiltProcesses(now.Processes, result.Processes)
	})
}

// readsSecrets reports whether the user may see the output of staging.
func (c *call) readsSecrets() bool { return app.Principal{Role: app.Role(c.who.Role)}.ReadsSecrets() }

// buildError returns why a build failed, redacted for the user, or "" if the build hasn't failed.
func (c *call) buildError(b buildRecord) string {
	if b.Error != "" && !c.readsSecrets() {
		return stagingError(app.WithheldReason)
	}
	return b.Error
}

func (s *Server) updateBuild(guid string, change func(*buildRecord)) (buildRecord, error) {
	return s.builds.update(guid, func(b *buildRecord) error {
		if b.GUID == "" {
			return notFound("Build")
		}
		change(b)
		return nil
	})
}
