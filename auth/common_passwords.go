package auth

import (
	"slices"
	"strings"
	"unicode"

	"github.com/trustelem/zxcvbn/frequency"
)

// maxGuessedPadding is how many digits and symbols around a common word a guesser is assumed to try.
const maxGuessedPadding = 5

// isCommonPassword reports whether a guesser would soon try a password for a user, as in NIST SP 800-63B, section 5.1.1.2. It only uses
// zxcvbn's list of 30,000 leaked passwords, because its estimator builds large dictionaries at the start of every process.
func isCommonPassword(password, user string) bool {
	lower := strings.ToLower(password)
	isWord := func(text string) bool {
		return text == user || text == "lattice" || slices.Contains(frequency.FrequencyLists["passwords"], text) || isPattern(text)
	}

	word := strings.TrimFunc(lower, func(r rune) bool { return !unicode.IsLetter(r) })
	padding := strings.Replace(lower, word, "", 1)
	hasGuessedPadding := len(padding) <= maxGuessedPadding || isWord(padding)
	spelledOut := strings.NewReplacer("@", "a", "4", "a", "3", "e", "1", "i", "0", "o", "$", "s", "5", "s").Replace(word)
	return isWord(lower) || (hasGuessedPadding && (isWord(word) || isWord(spelledOut)))
}

// isPattern reports whether text is a run of the digits, the alphabet or the keyboard, or repeats a part that is too short for a password.
func isPattern(text string) bool {
	const runs = "01234567890123456789 09876543210987654321 abcdefghijklmnopqrstuvwxyz qwertyuiopasdfghjklzxcvbnm"
	if text == "" {
		return false
	}

	period := strings.Index((text + text)[1:], text) + 1
	return strings.Contains(runs, text) || (period < len(text) && period < minPassword)
}
