package cmdutil

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"lattice/app"
)

// LoginFlags are the registry credentials for an image.
type LoginFlags struct {
	username string
	stdin    bool
}

func (f *LoginFlags) Register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.username, "registry-username", "", "pull this image as `USER`; 'registry login' saves a login for all apps")
	cmd.Flags().BoolVar(&f.stdin, "registry-password-stdin", false, "read the password from standard input instead of prompting")
}

// Given reports whether there are credentials.
func (f *LoginFlags) Given() bool { return f.username != "" }

func (f *LoginFlags) Check(cmd *cobra.Command) error {
	if f.stdin && !f.Given() {
		return UsageError(cmd, "--registry-password-stdin needs --registry-username")
	}
	return nil
}

// WithLogin returns a context that carries the credentials, prompting for the password if necessary.
func (f *LoginFlags) WithLogin(ctx context.Context, st *Streams) (context.Context, error) {
	if !f.Given() {
		return ctx, nil
	}
	password, err := st.ReadPassword(fmt.Sprintf("Registry password of %s: ", f.username), f.stdin)
	if err != nil {
		return ctx, err
	}
	return app.WithPullCredentials(ctx, app.PullCredentials{Username: f.username, Password: password}), nil
}
