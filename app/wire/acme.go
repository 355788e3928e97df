package wire

import (
	"time"
)

// An ACMEOperation is something that a router does with the ACME items that all routers share. An item is a set of
// files that belong together: an account, a certificate with its key, or a pending challenge.
type ACMEOperation string

// The operations. A lock belongs to the router that took it, and ends after ACMELockTime unless it is taken again.
const (
	ACMEGet    ACMEOperation = "get"
	ACMEPut    ACMEOperation = "put"
	ACMEDelete ACMEOperation = "delete"
	ACMEList   ACMEOperation = "list"
	ACMELock   ACMEOperation = "lock"
	ACMEUnlock ACMEOperation = "unlock"

	// The leader adds the TXT record of a DNS challenge, which may take several requests, and removes it.
	ACMEPresent ACMEOperation = "present"
	ACMECleanUp ACMEOperation = "cleanup"
)

// ACMELockTime is how long a lock outlasts a router that has died.
const ACMELockTime = 15 * time.Second

// An ACMERequest is an operation with its arguments. It is a secret.
type ACMERequest struct {
	Operation ACMEOperation     `json:"operation"`          // get, put, delete, list, lock, unlock, present or cleanup
	Name      string            `json:"name,omitempty"`     // of the item or lock; for present and cleanup: the domain, without "*."
	Files     map[string][]byte `json:"files,omitempty"`    // for put: the item's files by name
	Expires   time.Time         `json:"expires,omitzero"`   // for put: when the item can be deleted; zero: never
	Revision  string            `json:"revision,omitempty"` // for list: wait up to 20 s for another revision than this one
	Value     string            `json:"value,omitempty"`    // for present and cleanup: the text of the TXT record
}

// An ACMEResponse is the result of an ACMERequest. It is a secret.
type ACMEResponse struct {
	Files    map[string][]byte `json:"files,omitempty"`    // for get: the item's files by name; empty if there is no such item
	Items    map[string]string `json:"items,omitempty"`    // for list: a digest of each item by name, if the revision is new
	Revision string            `json:"revision,omitempty"` // for list: changes with the items
	Locked   bool              `json:"locked,omitempty"`   // for lock: the router has the lock
	Pending  bool              `json:"pending,omitempty"`  // for present: the name servers don't have the record yet, so ask again
}
