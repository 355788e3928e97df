package deploys

import (
	"strings"
	"testing"
)

func TestMissingVariables(t *testing.T) {
	for output, want := range map[string]string{
		"KeyError: 'SECRET_KEY'":                               "SECRET_KEY",
		"Error: Missing required environment variable API_KEY": "API_KEY",
		"sh: DB_HOST: parameter not set":                       "DB_HOST",
		"panic: STRIPE_KEY is not set":                         "STRIPE_KEY",
		"Could not resolve placeholder 'SMTP_HOST' in value":   "SMTP_HOST",
		`key not found: "REDIS_URL" (KeyError)`:                "REDIS_URL",
		"Error: column owner has 42 null values":               "",
		"code: 'MODULE_NOT_FOUND'":                             "",
		"Error: column USER_ID is required":                    "",
		"SENTRY_DSN not set, skipping":                         "",
		"KeyError: 'name'":                                     "",
		"IS_SET is required to be a number":                    "",
	} {
		if got := strings.Join(missingVariables(output, map[string]string{"IS_SET": "x"}), " "); got != want {
			t.Errorf("%s: got %q", output, got)
		}
	}
}

func TestAdviseOnMissing(t *testing.T) {
	const set = "\nIt seems to lack a variable: run 'ltc env set --project shop "
	for names, want := range map[string]string{
		"":            "",
		"API_KEY A_B": set + "API_KEY=VALUE A_B=VALUE', and deploy again.",
		"DATABASE_URL": set + "DATABASE_URL=VALUE', and deploy again.\n" +
			"If the database runs in Lattice, don't set DATABASE_URL: run 'ltc database bind APP DATABASE --project shop'.",
	} {
		if got := adviseOnMissing("shop", strings.Fields(names)); got != want {
			t.Errorf("%s: got %q, want %q", names, got, want)
		}
	}
}
