package auth

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"log/slog"
	"strings"

	"lattice/app"
)

const (
	tokenVersion  = "lat1"
	minSecretSize = 16 // bytes
	maxTokenSize  = 256
)

// Decoding is strict, so that each token has exactly one valid spelling.
var encoding = base64.RawURLEncoding.Strict()

// A Token authenticates both sides: the secret identifies the holder, and the hash of the CA identifies the brain. The
// text form is "lat1.HASH.SECRET". The secret is masked when a Token is printed; use Reveal to show the whole token to
// a user.
type Token struct {
	CA     Hash
	Secret Secret
}

// ParseToken parses a token as returned by Reveal, ignoring surrounding white space. Errors never contain the token.
func ParseToken(s string) (Token, error) {
	s = strings.TrimSpace(s)
	parts := strings.Split(s, ".")
	if len(s) > maxTokenSize || len(parts) != 3 || parts[0] != tokenVersion || strings.ContainsAny(s, "\r\n") { // base64 would skip newlines
		return Token{}, app.Invalid("this is not a token; tokens look like %s.….… and are printed by the brain", tokenVersion)
	}

	hash, err := encoding.DecodeString(parts[1])
	if err != nil || len(hash) != len(Hash{}) {
		return Token{}, app.Invalid("the middle part of the token is damaged; copy the whole token again")
	}

	secret, err := encoding.DecodeString(parts[2])
	if err != nil || len(secret) < minSecretSize {
		return Token{}, app.Invalid("the last part of the token is damaged; copy the whole token again")
	}
	return Token{CA: Hash(hash), Secret: Secret(parts[2])}, nil
}

// Reveal returns the complete token as text, including the secret.
func (t Token) Reveal() string { return t.public() + string(t.Secret) }

// ID returns the JoinToken.ID of a join token. The ID is not a secret.
func (t Token) ID() string {
	hash := sha256.Sum256([]byte(t.Secret))
	return hex.EncodeToString(hash[:4])
}

// String returns the token with the secret masked.
func (t Token) String() string { return t.public() + masked }

// GoString is the same as String.
func (t Token) GoString() string { return t.String() }

// LogValue is the same as String.
func (t Token) LogValue() slog.Value { return slog.StringValue(t.String()) }

// MarshalText is the same as String, so that the secret isn't written to a file
// by accident.
func (t Token) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

func (t Token) public() string {
	return tokenVersion + "." + encoding.EncodeToString(t.CA[:]) + "."
}

const masked = "****"

// A Secret is a string that is masked when printed. Use string(s) to get the value.
type Secret string

// String returns a mask.
func (Secret) String() string { return masked }

// GoString is the same as String.
func (Secret) GoString() string { return masked }

// LogValue is the same as String.
func (Secret) LogValue() slog.Value { return slog.StringValue(masked) }

// MarshalText is the same as String.
func (Secret) MarshalText() ([]byte, error) { return []byte(masked), nil }
