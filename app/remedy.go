package app

import (
	"errors"
	"slices"
	"strings"

	"lattice/app/human"
)

// A Remedy is a command that helps with an error. ltc prints it, and the dashboard offers the page or the dialog that does the same.
// It gives no rights: following it sends an ordinary request.
type Remedy struct {
	Command   []string `json:"command"`              // the arguments of ltc, without placeholders
	Effect    string   `json:"effect"`               // what the command does, such as "cancels it"
	ForAdmins bool     `json:"for_admins,omitempty"` // only an admin may run the command
}

// NewRemedy returns a remedy whose command are the arguments of ltc.
func NewRemedy(effect string, command ...string) Remedy {
	return Remedy{Command: command, Effect: effect}
}

// NewAdminRemedy is NewRemedy for a command that the user has to ask an admin for.
func NewAdminRemedy(effect string, command ...string) Remedy {
	return Remedy{Command: command, Effect: effect, ForAdmins: true}
}

// Advice returns r as a clause, for users who call ltc by the name program.
func (r Remedy) Advice(program string) string {
	command := "'" + program + " " + human.Command(r.Command) + "'"
	if r.ForAdmins {
		return "ask an admin to run " + command
	}
	return command + " " + r.Effect
}

// A RemedyError is an error with remedies. Its message names them too, for callers that only read or store the text.
type RemedyError struct {
	Err      error  // the error itself, whose message has no advice
	Message  string // the message of Err, followed by the advice
	Remedies []Remedy
}

func (e *RemedyError) Error() string { return e.Message }
func (e *RemedyError) Unwrap() error { return e.Err }

// WithRemedies returns err, which must not be nil, with at least one remedy.
func WithRemedies(err error, remedies ...Remedy) error {
	var advice []string
	for _, r := range remedies {
		advice = append(advice, r.Advice("ltc"))
	}
	return &RemedyError{Err: err, Message: err.Error() + ": " + strings.Join(advice, ", and "), Remedies: remedies}
}

// AddRemedy returns err, which must not be nil, with one more remedy after those that WithRemedies has given it.
func AddRemedy(err error, remedy Remedy) error {
	if e, ok := err.(*RemedyError); ok {
		return WithRemedies(e.Err, append(slices.Clip(e.Remedies), remedy)...)
	}
	return WithRemedies(err, remedy)
}

// SplitRemedies returns the remedies of err, and its message without them. Of joined errors, only the first one with remedies is split.
func SplitRemedies(err error) (problem string, remedies []Remedy) {
	e, ok := errors.AsType[*RemedyError](err)
	if !ok {
		return err.Error(), nil
	}
	return strings.Replace(err.Error(), e.Message, e.Err.Error(), 1), e.Remedies
}
