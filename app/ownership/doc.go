// Package ownership decides which project may use a host name, an alias or a network. Start reading at Names.Claim.
package ownership
