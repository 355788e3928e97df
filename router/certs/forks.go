package certs

import (
	"fmt"
	"path"
	"time"

	"github.com/caddyserver/certmagic"
)

// Let's Encrypt issues 50 new certificates a week for each registered domain. Forks leave half of them to other projects.
const (
	forkBudget   = 25
	budgetPeriod = 7 * 24 * time.Hour
)

// checkForkBudget returns an error if name is the host of a fork, has no certificate yet, and forkBudget certificates were issued
// within budgetPeriod. These include the certificates of removed forks, of other routers and of ordinary projects.
func (i *acmeIssuer) checkForkBudget(name string) error {
	if i.isFork == nil || !i.isFork(name) || i.stored(name) != nil {
		return nil
	}

	recent := 0
	sites, _ := i.storage.FileStorage.List(i.ctx, certmagic.StorageKeys.CertsPrefix(i.issuer.IssuerKey()), false) // there may be none
	for _, site := range sites {
		if leaf := i.stored(path.Base(site)); leaf != nil && time.Since(leaf.NotBefore) < budgetPeriod {
			recent++
		}
	}

	if recent < forkBudget {
		return nil
	}
	return fmt.Errorf("%d certificates were issued in the last week, so forks get none for now: "+
		"use the DNS challenge, whose wildcard certificate covers all forks", recent)
}
