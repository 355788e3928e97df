package sequences

// knownViolations are faults that planned work is going to remove. They end a sequence and are counted, but don't fail the test.
// Keep each entry narrow, and delete it together with its fault.
var knownViolations = []struct {
	reason  string
	matches func(*violation) bool
}{}

// known returns the reason why a violation is tolerated, or "".
func (v *violation) known() string {
	for _, k := range knownViolations {
		if k.matches(v) {
			return k.reason
		}
	}
	return ""
}
