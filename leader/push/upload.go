package push

import (
	"context"
	"io"

	"lattice/api"
	"lattice/app"
	"lattice/exec/sshd"
)

// Upload implements server.Uploads. It is a push without a commit, so the next 'git push' sends the whole history again.
func (s *Server) Upload(ctx context.Context, user string, r api.DeployUpload, files io.Reader) (app.Release, error) {
	c, err := s.newCall(sshd.GitSession{User: user, Repository: r.Name})
	if err != nil {
		return app.Release{}, err
	}

	// The deploy outlasts this call, and must not read files afterwards. So it only gets them through a pipe.
	from, to := io.Pipe()
	request := s.request(c, s.deployed(c.target, c.allowed).Project, r.Compose)
	request.Select = r.Select
	request.Reset = r.Reset
	request.LeaveData = r.LeaveData
	request.Rehearse = r.Rehearse
	request.Subject = "uploaded by ltc deploy"
	request.Checkout = r.Checkout
	request.Blanks.IgnoredEnv = r.IgnoredEnv
	request.Branch = r.Branch
	request.Images = r.Images
	request.NoFiles = r.NoFiles
	request.Force = r.Branch != "" // other images are no change of the files, but must end a rollback
	request.Tar = func(ctx context.Context, w io.Writer) error {
		defer context.AfterFunc(ctx, func() { from.CloseWithError(ctx.Err()) })()
		_, err := io.Copy(w, from)
		return err
	}

	d, ended, err := s.cfg.Deploys.Start(request)
	if err != nil {
		return app.Release{}, err
	}

	copied := make(chan struct{})
	defer close(copied)
	go func() {
		select {
		case <-ended:
			from.Close()
		case <-ctx.Done():
			to.CloseWithError(context.Cause(ctx))
		case <-copied:
		}
	}()

	_, err = io.Copy(to, files)
	if err != nil && ctx.Err() != nil { // otherwise it would wait for its turn, only to fail
		_ = s.cfg.Deploys.Cancel(app.PrincipalFromContext(ctx), d.ID) // it may have ended
	}
	to.CloseWithError(err) // the deploy reports an error
	return d, nil
}
