package api

// TermHeader carries the leader's app.Term, as JSON, in every response to a cell.
const TermHeader = "Lattice-Term"
