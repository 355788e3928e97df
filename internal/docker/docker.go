// Package docker reads the volumes of Docker through the user's docker command, so that it also works with Docker Desktop and
// remote contexts. It pulls no image and starts no container.
package docker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
)

// A Volume is a volume of Docker.
type Volume struct {
	Name   string
	Labels map[string]string
}

// Project returns the Compose project that created v, or "".
func (v Volume) Project() string { return v.Labels["com.docker.compose.project"] }

// Key returns v's key in the Compose file, or "".
func (v Volume) Key() string { return v.Labels["com.docker.compose.volume"] }

// FindUnusedVolume returns the volume with a name. It fails if a running container mounts the volume, because a copy could then be
// inconsistent.
func FindUnusedVolume(ctx context.Context, name string) (Volume, error) {
	described, err := output(ctx, nil, "volume", "inspect", "--", name)
	if err != nil {
		return Volume{}, err
	}

	var found []Volume
	if err := json.Unmarshal([]byte(described), &found); err != nil || len(found) != 1 {
		return Volume{}, fmt.Errorf("can't understand Docker's description of the volume %s", name)
	}

	users, err := output(ctx, nil, "ps", "--filter", "volume="+found[0].Name, "--format", "{{.Names}}")
	if err == nil && users != "" {
		err = fmt.Errorf("the Docker volume %s is in use, so a copy could be corrupt: first run 'docker stop %s'",
			name, strings.Join(strings.Fields(users), " "))
	}
	return found[0], err
}

// WriteTar writes the content of v as a tar stream. It mounts v in a container of an empty image, and removes both afterwards.
func (v Volume) WriteTar(ctx context.Context, w io.Writer) (err error) {
	const emptyTarBytes = 1024
	cleanup := context.WithoutCancel(ctx)

	image, err := output(ctx, bytes.NewReader(make([]byte, emptyTarBytes)), "import", "--message", "for ltc volume import", "-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, run(cleanup, nil, io.Discard, "rmi", image)) }()

	container, err := output(ctx, nil, "create", "--network", "none", "--volume", v.Name+":/volume:ro,nocopy", image, "/never-runs")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, run(cleanup, nil, io.Discard, "rm", container)) }()

	return run(ctx, nil, w, "cp", container+":/volume/.", "-")
}

func output(ctx context.Context, stdin io.Reader, args ...string) (string, error) {
	var out strings.Builder
	err := run(ctx, stdin, &out, args...)
	return strings.TrimSpace(out.String()), err
}

func run(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error {
	var said strings.Builder
	out := &errorKeeper{Writer: stdout}
	cmd := exec.CommandContext(ctx, "docker", args...)
	cmd.Stdin = stdin
	cmd.Stdout = out
	cmd.Stderr = &said

	switch err := cmd.Run(); {
	case out.err != nil: // docker then only reports a broken pipe
		return out.err
	case err != nil:
		return fmt.Errorf("docker %s: %s", args[0], cmp.Or(strings.TrimSpace(said.String()), err.Error()))
	}
	return nil
}

// An errorKeeper remembers the error of its Writer.
type errorKeeper struct {
	io.Writer
	err error
}

func (k *errorKeeper) Write(p []byte) (n int, err error) {
	n, k.err = k.Writer.Write(p)
	return n, k.err
}
