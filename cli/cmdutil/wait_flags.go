package cmdutil

import (
	"time"

	"lattice/apply"

	"github.com/spf13/cobra"
)

// DefaultTimeout is how long most commands wait.
const DefaultTimeout = 2 * time.Minute

// DefaultRolloutTimeout is longer than DefaultTimeout, because a rollout replaces
// only a few instances at a time.
const DefaultRolloutTimeout = apply.DefaultTimeout

// WaitFlags are the flags of commands that wait for their result.
type WaitFlags struct {
	Timeout time.Duration
	NoWait  bool
}

func (w *WaitFlags) Register(cmd *cobra.Command) { w.RegisterFor(cmd, DefaultTimeout) }

// RegisterFor adds the flags to cmd, with a default timeout.
func (w *WaitFlags) RegisterFor(cmd *cobra.Command, usual time.Duration) {
	cmd.Flags().DurationVarP(&w.Timeout, "timeout", "t", usual, "stop waiting after `DURATION`")
	cmd.Flags().BoolVar(&w.NoWait, "no-wait", false, "don't wait for the result")
}

// Check returns an error if the timeout is not positive.
func (w *WaitFlags) Check(cmd *cobra.Command) error {
	if w.Timeout <= 0 {
		return UsageError(cmd, "--timeout %v: must be more than 0; use --no-wait to not wait at all", w.Timeout)
	}
	return nil
}
