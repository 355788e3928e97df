package template

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/big"
	mathrand "math/rand/v2"
	"strconv"
	"strings"
	"time"
	"uuid"

	"github.com/golang-jwt/jwt/v5"

	"lattice/app"
	"lattice/internal/lazy"
)

const (
	maxLength = 4096
	letters   = "abcdefghijklmnopqrstuvwxyz" // in lower case, because templates also use passwords as names of buckets and databases
	digits    = "0123456789"
)

// generatorSyntax doesn't match Compose's own syntax, as in ${password:-secret}.
var generatorSyntax = lazy.Regexp(
	`^(domain|uuid|email|username|randomPort|timestamp|(password|base64|hash|jwt|timestamps|timestampms)(:\w.*)?)$`)

func isGenerator(expression string) bool { return generatorSyntax().MatchString(expression) }

func (r *resolver) generate(expression string) (string, error) {
	kind, argument, _ := strings.Cut(expression, ":")
	switch kind {
	case "domain":
		return cmp.Or(r.Domain, "localhost"), nil
	case "username":
		return randomText(rand.Reader, letters, 10), nil
	case "email":
		return randomText(rand.Reader, letters, 10) + "@example.com", nil
	case "randomPort":
		return strconv.Itoa(20000 + randomInt(rand.Reader, 10000)), nil
	case "timestamp", "timestamps", "timestampms":
		return timestamp(kind, argument)
	}

	if _, noLength := strconv.Atoi(argument); kind == "jwt" && noLength != nil {
		return r.token(argument)
	}

	value, err := randomSecret(rand.Reader, expression)
	r.secrets = append(r.secrets, app.GeneratedSecret{Generator: expression, Value: value, Seed: rand.Text()})
	return value, err
}

// Regenerate returns the value that a fork has in place of s, which is always the same. A token keeps its claims, and is signed with s.Key.
func Regenerate(s app.GeneratedSecret, fork string) (string, error) {
	source := mathrand.NewChaCha8(sha256.Sum256([]byte(s.Seed + " " + fork))) // it's made for secrets, too
	if !s.IsToken() {
		return randomSecret(source, s.Generator)
	}

	claims := jwt.MapClaims{}
	if _, _, err := jwt.NewParser().ParseUnverified(s.Value, claims); err != nil {
		return "", errors.New("a generated token can't be read")
	}
	claims["jti"] = randomText(source, letters+digits, 16) // it differs even if its key doesn't
	return sign(claims, s.Key)
}

func randomSecret(source io.Reader, expression string) (string, error) {
	kind, argument, _ := strings.Cut(expression, ":")
	length, err := strconv.Atoi(argument)
	validLength := err == nil && length > 0 && length <= maxLength
	if argument != "" && !validLength {
		return "", fmt.Errorf("the length in ${%s:LENGTH} must be a number from 1 to %d", kind, maxLength)
	}

	switch kind {
	case "uuid":
		return randomUUID(source), nil
	case "password":
		return randomText(source, letters+digits, cmp.Or(length, 16)), nil
	case "hash":
		return randomText(source, digits+"abcdef", cmp.Or(length, 8)), nil
	case "base64":
		return base64.StdEncoding.EncodeToString(randomBytes(source, cmp.Or(length, 32))), nil
	}
	return hex.EncodeToString(randomBytes(source, length)), nil // despite its name, ${jwt:32} is a key
}

// token signs a JSON Web Token. The argument is empty, SECRET or SECRET:PAYLOAD, where both are names of variables.
func (r *resolver) token(argument string) (string, error) {
	secretName, payloadName, _ := strings.Cut(argument, ":")
	secret, err := r.parameter(secretName, rand.Text())
	if err != nil {
		return "", err
	}
	payload, err := r.parameter(payloadName, "{}")
	if err != nil {
		return "", err
	}

	var given jwt.MapClaims
	if json.Unmarshal([]byte(payload), &given) != nil {
		return "", fmt.Errorf("the token's payload %s is not a JSON object", payloadName)
	}

	now := time.Now()
	claims := jwt.MapClaims{"iss": "lattice", "iat": now.Unix(), "exp": now.AddDate(10, 0, 0).Unix()}
	maps.Copy(claims, given)
	token, err := sign(claims, secret)
	r.secrets = append(r.secrets, app.GeneratedSecret{Generator: app.TokenGenerator, Value: token, Key: secret, Seed: rand.Text()})
	return token, err
}

func sign(claims jwt.MapClaims, key string) (string, error) {
	return jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(key))
}

func (r *resolver) parameter(name, fallback string) (string, error) {
	isOwnName := name == r.stack[len(r.stack)-1] // as in key = "${jwt:key}"
	if name == "" || isOwnName {
		return fallback, nil
	}
	if !r.has(name) {
		return "", fmt.Errorf("the token needs the variable %s, which is not defined", name)
	}
	return r.value(name)
}

func timestamp(kind, date string) (string, error) {
	date = cmp.Or(date, time.Now().Format(time.RFC3339Nano))
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		moment, err := time.Parse(layout, date)
		if err != nil {
			continue
		}
		if kind == "timestamps" {
			return strconv.FormatInt(moment.Unix(), 10), nil
		}
		return strconv.FormatInt(moment.UnixMilli(), 10), nil
	}
	return "", fmt.Errorf("the date in ${%s:DATE} must look like 2030-01-01T00:00:00Z", kind)
}

func randomText(source io.Reader, alphabet string, length int) string {
	text := make([]byte, length)
	for i := range text {
		text[i] = alphabet[randomInt(source, len(alphabet))]
	}
	return string(text)
}

func randomInt(source io.Reader, limit int) int {
	n, _ := rand.Int(source, big.NewInt(int64(limit))) // neither source ever fails
	return int(n.Int64())
}

func randomBytes(source io.Reader, length int) []byte {
	data := make([]byte, length)
	_, _ = io.ReadFull(source, data) // neither source ever fails
	return data
}

// randomUUID returns a UUID of version 4.
func randomUUID(source io.Reader) string {
	id := uuid.UUID(randomBytes(source, 16))
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id.String()
}
