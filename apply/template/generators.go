package template

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"strconv"
	"strings"
	"time"
	"uuid"

	"github.com/golang-jwt/jwt/v5"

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
	case "uuid":
		return uuid.NewV4().String(), nil
	case "username":
		return randomText(letters, 10), nil
	case "email":
		return randomText(letters, 10) + "@example.com", nil
	case "randomPort":
		return strconv.Itoa(20000 + randomInt(10000)), nil
	case "timestamp", "timestamps", "timestampms":
		return timestamp(kind, argument)
	}

	length, err := strconv.Atoi(argument)
	if kind == "jwt" && err != nil {
		return r.token(argument)
	}
	validLength := err == nil && length > 0 && length <= maxLength
	if argument != "" && !validLength {
		return "", fmt.Errorf("the length in ${%s:LENGTH} must be a number from 1 to %d", kind, maxLength)
	}

	switch kind {
	case "password":
		return randomText(letters+digits, cmp.Or(length, 16)), nil
	case "hash":
		return randomText(digits+"abcdef", cmp.Or(length, 8)), nil
	case "base64":
		return base64.StdEncoding.EncodeToString(randomBytes(cmp.Or(length, 32))), nil
	}
	return hex.EncodeToString(randomBytes(length)), nil // despite its name, ${jwt:32} is a key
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
	return jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret))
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

func randomText(alphabet string, length int) string {
	text := make([]byte, length)
	for i := range text {
		text[i] = alphabet[randomInt(len(alphabet))]
	}
	return string(text)
}

func randomInt(limit int) int {
	n, _ := rand.Int(rand.Reader, big.NewInt(int64(limit))) // rand.Reader never fails
	return int(n.Int64())
}

func randomBytes(length int) []byte {
	data := make([]byte, length)
	rand.Read(data)
	return data
}
