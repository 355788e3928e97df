package client

import (
	"context"

	"lattice/api"
)

// ReleaseOutputEnd returns the offset of the next line that a release prints.
func (c *Client) ReleaseOutputEnd(ctx context.Context, id string) (int64, error) {
	output, err := c.call(ctx, api.GetDeployOutput.At(id), nil)
	return output.Offset, err
}
