package app

// A RebalanceMove is an instance that rebalancing would move to another
// cell.
type RebalanceMove struct {
	App    string `json:"app"`
	Index  int    `json:"index"`
	ID     string `json:"id"`   // Placement.ID that ends
	From   string `json:"from"` // ID of its cell
	To     string `json:"to"`   // ID of the new cell
	Reason string `json:"why"`  // why it would move
}

// RebalanceStatus is the progress of rebalancing, or what it would do.
type RebalanceStatus struct {
	Running  bool            `json:"running"` // rebalancing is in progress
	InFlight int             `json:"moving"`  // instances being moved right now
	Moves    []RebalanceMove `json:"moves"`   // remaining moves; never null
}

// DefaultRebalanceInFlight is how many instances move at the same time when
// cells are rebalanced.
const DefaultRebalanceInFlight = 4
