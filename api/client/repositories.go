package client

import (
	"context"
	"io"
	"net/http"

	"lattice/api"
	"lattice/app"
)

// Repositories returns the repositories that projects are deployed from, sorted by project and without secrets.
func (c *Client) Repositories(ctx context.Context) ([]app.RepositoryStatus, error) {
	return c.call(ctx, api.ListRepositories, nil)
}

// Repository returns the repository of a project, or ErrNotFound.
func (c *Client) Repository(ctx context.Context, project string) (app.RepositoryStatus, error) {
	return c.call(ctx, api.GetRepository.At(project), nil)
}

// PutRepository adds or replaces the repository of a project, without waiting for the deploy.
func (c *Client) PutRepository(ctx context.Context, r app.Repository) (app.RepositoryStatus, error) {
	return c.call(ctx, api.SetRepository.At(r.Project), r)
}

// PlanRepository returns the changes that the deploy after PutRepository would make. The call waits for a download, and
// so has no timeout.
func (c *Client) PlanRepository(ctx context.Context, r app.Repository) (plan app.DeployPlan, err error) {
	return c.callSlow(ctx, api.DryRunSetRepository.At(r.Project), r)
}

// SyncRepository makes the brain read the branch now. With force, the newest commit is deployed even if already tried.
func (c *Client) SyncRepository(ctx context.Context, project string, force bool) (app.RepositoryStatus, error) {
	return c.call(ctx, api.SyncRepository.At(project).With("force", force), nil)
}

// ResetToRepository is SyncRepository with force, for a deploy that also undoes the settings made by hand.
func (c *Client) ResetToRepository(ctx context.Context, project string) (app.RepositoryStatus, error) {
	return c.call(ctx, api.SyncRepository.At(project).With("reset", true), nil)
}

// RemoveRepository stops deploying a project from its repository. The apps stay.
func (c *Client) RemoveRepository(ctx context.Context, project string) error {
	return c.send(ctx, api.RemoveRepository.At(project), nil)
}

// RepositoryWebhook returns the URL and the secret for the webhook of a project's repository.
func (c *Client) RepositoryWebhook(ctx context.Context, project string) (app.RepositoryWebhook, error) {
	return c.call(ctx, api.GetWebhook.At(project), nil)
}

// PassWebhook sends the leader a webhook that a router has received, and returns the status of the response.
func (c *Client) PassWebhook(ctx context.Context, project string, h http.Header, body io.Reader) (status int, err error) {
	req, err := http.NewRequestWithContext(ctx, api.SendWebhook.Method, c.URL()+api.SendWebhook.At(project).URI(), body)
	if err != nil {
		return 0, err
	}

	for _, name := range []string{api.GitHubSignatureHeader, api.BitbucketSignatureHeader, api.GiteaSignatureHeader, api.GitLabTokenHeader} {
		req.Header.Set(name, h.Get(name))
	}

	resp, err := c.http.Do(req)
	if err != nil {
		return 0, c.networkError(ctx, err)
	}
	return resp.StatusCode, resp.Body.Close()
}
