package cell

import (
	"cmp"
	"context"
	"errors"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/auth"
	"lattice/cluster"
	"lattice/internal/backoff"
)

const (
	renewCheckInterval = 10 * time.Second       // longest sleep, as timers miss a suspended machine's sleep and jumps of the clock
	minRenewRetry      = 200 * time.Millisecond // shortest pause between attempts
	maxRenewRetry      = time.Minute            // longest pause

	membershipRetry    = 100 * time.Millisecond // first pause before reconnecting to the brain; doubles
	maxMembershipRetry = 3 * time.Second        // longest pause
)

// renewCertificate renews the cell's certificate after two thirds of its lifetime, and when the certificate isn't valid
// by this machine's clock or for the brain, until ctx is done.
func (c *Link) renewCertificate(ctx context.Context) error {
	for {
		cert := c.credentials.Certificate().Leaf
		if left := time.Until(auth.RenewAt(cert)); left > 0 && time.Now().After(cert.NotBefore) {
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(min(left, renewCheckInterval)):
				continue
			case <-c.rejected:
			}
		}

		err := c.requestCertificate(ctx, func(ctx context.Context, csr []byte) ([]byte, error) {
			return c.client.RenewCertificate(ctx, c.cfg.ID, csr)
		})
		if errors.Is(err, app.ErrUnauthorized) {
			err = c.renewLate(ctx, c.credentials, c.client.URL())
		}
		if errors.Is(err, app.ErrUnauthorized) && c.Enroll != nil {
			if err = c.requestCertificate(ctx, c.Enroll); err == nil {
				err = c.client.Reconnect(c.client.URL()) // open connections still show the rejected one
			}
		}

		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			c.log.Info("certificate renewed", "until", c.credentials.Certificate().Leaf.NotAfter)
		case errors.Is(err, app.ErrUnauthorized):
			c.log.Error("the brain rejects this cell; its instances keep running without routes until `lattice down`", "err", err)
		default:
			c.log.Warn("can't renew the certificate, retrying", "err", err, "until", cert.NotAfter)
		}

		// Also wait after a success: with a wrong clock, the next renewal could
		// be due immediately.
		wait := min(max(cert.NotAfter.Sub(auth.RenewAt(cert))/10, minRenewRetry), maxRenewRetry)
		if errors.Is(err, app.ErrUnavailable) { // the cell may be without a valid one until the brain is back
			wait = min(wait, renewCheckInterval)
		}
		if !backoff.Sleep(ctx, backoff.Jitter(wait)) {
			return nil
		}
	}
}

// renewLate gets and stores a new certificate after the brain at url has rejected the current one.
func (c *Link) renewLate(ctx context.Context, s *auth.Credentials, url string) error {
	brain, err := client.New(client.Config{URL: url, Brains: s.Get().Brains, CAHash: s.Get().CAHash, Timeout: joinTimeout, Net: c.cfg.Net})
	if err != nil {
		return err
	}
	defer brain.Close()

	request, key, err := auth.NewLateRenewal(s.Certificate())
	if err != nil {
		return err
	}

	cert, err := brain.RenewExpiredCertificate(ctx, c.cfg.ID, request)
	if err != nil {
		return err
	}

	c.log.Info("the certificate was no longer valid, and the brain has replaced it")
	return s.Update(func(j *auth.CredentialsFile) { j.Certificate, j.Key = string(cert), string(key) })
}

// requestCertificate requests and stores a new certificate.
func (c *Link) requestCertificate(ctx context.Context, issue func(ctx context.Context, csr []byte) ([]byte, error)) error {
	csr, key, err := auth.NewRequest(c.cfg.ID)
	if err != nil {
		return err
	}
	cert, err := issue(ctx, csr)
	if err != nil {
		return err
	}
	return c.credentials.Update(func(j *auth.CredentialsFile) { j.Certificate, j.Key = string(cert), string(key) })
}

// followMembership applies changes of the membership, such as new gossip keys,
// until ctx is done.
func (c *Link) followMembership(ctx context.Context, members *cluster.Cluster) error {
	retry := backoff.Backoff{First: membershipRetry, Longest: maxMembershipRetry}
	wrongClock := false
	for {
		err := c.client.WatchMembership(ctx, c.cfg.ID, func(m api.Membership) error {
			retry.Reset()
			wrongClock = false
			return c.applyMembership(ctx, members, m)
		})
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, app.ErrUnauthorized):
			c.rejected.Notify()
		case errors.Is(err, api.ErrClock) && !wrongClock:
			c.log.Error("a clock is wrong; this cell's instances keep running, and it reconnects when the clock is corrected", "err", err)
			wrongClock = true
		default:
			c.log.Debug("lost the membership stream of the brain", "err", err)
		}

		if !retry.Sleep(ctx) {
			return nil
		}
	}
}

// applyMembership applies and stores the gossip keys before sending a confirmation to the brain.
func (c *Link) applyMembership(ctx context.Context, members *cluster.Cluster, m api.Membership) error {
	if !c.routes.IsLeader() { // the leader sets the keys itself, and may already have newer keys
		if err := members.SetKeys(m.Keyring.Keys); err != nil {
			return err
		}
	}

	members.AddSeeds(m.Gossip) // this machine and the others may all have new addresses
	err := c.credentials.Update(func(j *auth.CredentialsFile) { j.Brain, j.Membership = cmp.Or(j.Brain, brainOf(j.Membership)), m })
	if err != nil {
		return err
	}
	return c.client.ConfirmKeyring(ctx, c.cfg.ID, m.Keyring.Revision)
}
