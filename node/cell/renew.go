package cell

import (
	"context"
	"errors"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
	"lattice/cluster"
	"lattice/internal/backoff"
)

const (
	renewCheckInterval = time.Hour              // longest sleep, as timers are late on a machine that was suspended
	minRenewRetry      = 200 * time.Millisecond // shortest pause between attempts
	maxRenewRetry      = time.Minute            // longest pause

	membershipRetry    = 100 * time.Millisecond // first pause before reconnecting to the brain; doubles
	maxMembershipRetry = 3 * time.Second        // longest pause
)

// renewCertificate renews the cell's certificate after two thirds of its
// lifetime, until ctx is done.
func (c *Cell) renewCertificate(ctx context.Context) error {
	for {
		cert := c.credentials.Certificate().Leaf
		left := time.Until(auth.RenewAt(cert))
		if left > 0 {
			if !backoff.Sleep(ctx, min(left, renewCheckInterval)) {
				return nil
			}
			continue
		}
		err := c.requestCertificate(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			c.log.Info("certificate renewed", "until", c.credentials.Certificate().Leaf.NotAfter)
		case time.Now().After(cert.NotAfter):
			c.log.Error("this cell's certificate has expired: restart it with a new join token", "err", err)
		default:
			c.log.Warn("can't renew the certificate, retrying", "err", err, "until", cert.NotAfter)
		}
		// Also wait after a success: with a wrong clock, the next renewal could
		// be due immediately.
		wait := min(max(cert.NotAfter.Sub(auth.RenewAt(cert))/10, minRenewRetry), maxRenewRetry)
		if !backoff.Sleep(ctx, backoff.Jitter(wait)) {
			return nil
		}
	}
}

// requestCertificate requests and stores a new certificate.
func (c *Cell) requestCertificate(ctx context.Context) error {
	csr, key, err := auth.NewRequest(c.cfg.ID)
	if err != nil {
		return err
	}
	cert, err := c.client.RenewCertificate(ctx, c.cfg.ID, csr)
	if err != nil {
		return err
	}
	return c.credentials.Update(func(j *auth.CredentialsFile) { j.Certificate, j.Key = string(cert), string(key) })
}

// followMembership applies changes of the membership, such as new gossip keys,
// until ctx is done.
func (c *Cell) followMembership(ctx context.Context, members *cluster.Cluster) error {
	retry, out := backoff.Backoff{First: membershipRetry, Longest: maxMembershipRetry}, false
	for {
		err := c.client.WatchMembership(ctx, c.cfg.ID, func(m api.Membership) error {
			retry.Reset()
			out = false
			return c.applyMembership(ctx, members, m)
		})
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, app.ErrUnauthorized) && !out:
			c.log.Error("this cell was removed from the cluster; its instances keep running without routes until `lattice down`", "err", err)
			out = true
		default:
			c.log.Debug("lost the membership stream of the brain", "err", err)
		}
		if !retry.Sleep(ctx) {
			return nil
		}
	}
}

// applyMembership applies and stores the gossip keys before it confirms them to
// the brain.
func (c *Cell) applyMembership(ctx context.Context, members *cluster.Cluster, m api.Membership) error {
	if err := members.SetKeys(m.Keyring.Keys); err != nil {
		return err
	}
	if err := c.credentials.Update(func(j *auth.CredentialsFile) { j.Membership = m }); err != nil {
		return err
	}
	return c.client.ConfirmKeyring(ctx, c.cfg.ID, m.Keyring.Revision)
}
