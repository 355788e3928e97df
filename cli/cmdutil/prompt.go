package cmdutil

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"unicode/utf8"

	"lattice/app"
	"lattice/app/human"
	"lattice/internal/usertext"

	"golang.org/x/term"
)

// CanPrompt reports whether there is a terminal to ask the user at.
func (st *Streams) CanPrompt() bool {
	f, ok := st.In.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// asking is held while a question is on the terminal.
var asking sync.Mutex

// BetweenQuestions calls print once no question waits for its answer. Output from the background would scroll the question away.
func BetweenQuestions(print func() error) error {
	asking.Lock()
	defer asking.Unlock()
	return print()
}

// Confirm asks the user a yes-or-no question. Anything but y and yes is a no.
func (st *Streams) Confirm(question string) bool {
	asking.Lock()
	defer asking.Unlock()

	fmt.Fprintf(st.Err, "%s [y/N] ", question)
	answer, _ := bufio.NewReader(st.In).ReadString('\n') // no answer is a no
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

// ConfirmDeletion returns an error unless the user agrees to delete something.
func (st *Streams) ConfirmDeletion(what string) error {
	what += st.InCluster()
	if !st.CanPrompt() {
		return &Failure{Code: ExitSyntax, Err: errors.New("this would delete " + what), Hint: "confirm it with --yes or --force"}
	}
	if !st.Confirm("Delete " + what + "?") {
		return Fail(ExitCommand, errors.New("nothing was deleted"))
	}
	return nil
}

// ReadPassword reads a password from a prompt, or from standard input if stdin is true.
func (st *Streams) ReadPassword(prompt string, stdin bool) (string, error) {
	return st.readPassword(prompt, stdin, usertext.Password)
}

// TryPassword is ReadPassword for logging in: it calls logIn as usertext.TryPassword does.
func (st *Streams) TryPassword(prompt string, stdin bool, logIn func(password string) error) error {
	text, err := st.readPassword(prompt, stdin, usertext.Verbatim)
	if err != nil {
		return err
	}
	return usertext.TryPassword("the password", []byte(text), app.ErrUnauthorized, logIn)
}

func (st *Streams) readPassword(prompt string, stdin bool, decode decoder) (string, error) {
	if !stdin {
		return st.PromptPassword(prompt)
	}

	password, err := st.ReadText("-", decode)
	if err != nil {
		return "", Fail(ExitFile, fmt.Errorf("read the password: %w", err))
	}
	if strings.Trim(password, "\r\n") == "" {
		return "", Fail(ExitSyntax, errors.New("standard input contains no password"))
	}
	return password, nil
}

// PromptPassword asks for a password without echo.
func (st *Streams) PromptPassword(prompt string) (string, error) {
	f, ok := st.In.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return "", Fail(ExitSyntax, errors.New("can't prompt for a password without a terminal: use --password-stdin"))
	}

	fmt.Fprint(st.Err, prompt)
	b, err := term.ReadPassword(int(f.Fd()))
	fmt.Fprintln(st.Err)
	if err != nil {
		return "", Fail(ExitFile, fmt.Errorf("read the password: %w", err))
	}
	return string(b), nil
}

// PromptNewPassword asks twice for a new password or similar secret, without echo. The parameter what names the secret
// in lower case.
func (st *Streams) PromptNewPassword(what string) (string, error) {
	first, err := st.PromptPassword(strings.ToUpper(what[:1]) + what[1:] + ": ")
	if err != nil {
		return "", err
	}
	if !utf8.ValidString(first) {
		return "", Fail(ExitSyntax, fmt.Errorf("the %s isn't valid text: set your terminal to UTF-8", what))
	}

	again, err := st.PromptPassword("Repeat " + what + ": ")
	if err == nil && first != again {
		err = Fail(ExitSyntax, fmt.Errorf("the %ss don't match", what))
	}
	return first, err
}

// TransferProgress returns a function that draws a progress bar, or nil without a
// terminal.
func (st *Streams) TransferProgress(what string) func(done, total int64) {
	if !st.Err.TTY {
		return nil
	}
	return func(done, total int64) {
		fmt.Fprintf(st.Err, "\r%s %s %s/%s\x1b[K", what, ProgressBar(done, total, 20), human.Size(done), human.Size(total))
	}
}

// ConfirmEffect asks whether a command may do something, which follows "This will". Without a terminal, it fails with a hint.
func (st *Streams) ConfirmEffect(effect, hint string) error {
	if st.Cluster != "" {
		effect += "," + st.InCluster()
	}
	if !st.CanPrompt() {
		return &Failure{Code: ExitSyntax, Err: errors.New("this would " + effect), Hint: hint}
	}
	if !st.Confirm("This will " + effect + ". Continue?") {
		return Fail(ExitCommand, errors.New("nothing was changed"))
	}
	return nil
}
