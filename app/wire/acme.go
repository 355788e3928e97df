package wire

import (
	"time"
)

// An ACMEOperation is an operation on the ACME items that all routers share. An item is a set of related files: an
// account, a certificate and key, or a pending challenge.
type ACMEOperation string

// ACME operations. A lock belongs to the acquiring router, and expires after ACMELockTime unless renewed.
const (
	ACMEGet    ACMEOperation = "get"
	ACMEPut    ACMEOperation = "put"
	ACMEDelete ACMEOperation = "delete"
	ACMEList   ACMEOperation = "list"
	ACMELock   ACMEOperation = "lock"
	ACMEUnlock ACMEOperation = "unlock"

	// The leader adds and removes the TXT record of a DNS challenge. Adding the record may take several requests.
	ACMEPresent ACMEOperation = "present"
	ACMECleanUp ACMEOperation = "cleanup"
)

// ACMELockTime is how long a lock outlasts a router that has died.
const ACMELockTime = 15 * time.Second

// An ACMERequest holds an ACME operation and the operation's arguments. Requests contain secrets.
type ACMERequest struct {
	Operation ACMEOperation     `json:"operation"`          // get, put, delete, list, lock, unlock, present or cleanup
	Name      string            `json:"name,omitempty"`     // of the item or lock; for present and cleanup: the domain, without "*."
	Files     map[string][]byte `json:"files,omitempty"`    // for put: the item's files by name
	Expires   time.Time         `json:"expires,omitzero"`   // for put: when the item can be deleted; zero: never
	Revision  string            `json:"revision,omitempty"` // for list: wait up to 20 s for the revision to differ from this value
	Value     string            `json:"value,omitempty"`    // for present and cleanup: the text of the TXT record
}

// An ACMEResponse is the result of an ACMERequest. Responses contain secrets.
type ACMEResponse struct {
	Files    map[string][]byte `json:"files,omitempty"`    // for get: the item's files by name; empty if there is no such item
	Items    map[string]string `json:"items,omitempty"`    // for list: a digest of each item by name, if the revision is new
	Revision string            `json:"revision,omitempty"` // for list: changes with the items
	Locked   bool              `json:"locked,omitempty"`   // for lock: the router has the lock
	Pending  bool              `json:"pending,omitempty"`  // for present: the name servers don't have the record yet, so ask again
}
