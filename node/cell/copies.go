package cell

import "context"

// runCopies updates the copies of the cell's volumes until ctx is done. Replication may have to pause containers, and
// so only runs while the agent is supervising.
func (c *Cell) runCopies(ctx context.Context) error {
	select {
	case <-c.agent.Restored():
	case <-ctx.Done():
		return nil
	}

	running, stop := context.WithCancel(ctx)
	defer stop()

	go func() {
		select {
		case <-c.handover.stopAgent:
			stop()
		case <-running.Done():
		}
	}()

	err := c.copies.Run(running)
	<-ctx.Done()
	return err
}
