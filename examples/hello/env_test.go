package main

import (
	"encoding/json"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestEnvMasksSecrets(t *testing.T) {
	const same = "same"
	for _, c := range []struct{ name, value, want string }{ // * stands for the mask
		{"COLOUR", "green", same},
		{"PWD", "/home/hello", same},
		{"PORT", "8080", same},
		{"SITE", "https://example.com:8443/a?b=c", same},
		{"REPOSITORY", "ssh://git@example.com:22/a", same},
		{"VCAP_APPLICATION", `{"name": "web", "limits": {"mem": 64}, "uris": [], "users": null}`, same},
		{"PROFILE", "http://example.com:8080/users/ann@example.com", same},
		{"PACKAGE", "https://example.com:443/@scope/name", same},
		{"IMAGE", "web:1@sha256:12ab", same},
		{"API_TOKEN", "https://example.com:8443/a@b/hunter2", "*"},
		{"NESTED", "http://proxy:80/?to=pg://app:hunter2@db", "http://proxy:80/?to=pg://app:*@db"},
		{"FIRST_FIELD", "Password=a b;Server=db", "Password=*;Server=db"},
		{"NO_SCHEME", "app:hunter2@db:3306/app", "app:*@db:3306/app"},
		{"ORACLE", "jdbc:oracle:thin:app/hunter2@db:1521:app", "jdbc:oracle:thin:app/*@db:1521:app"},
		{"ROOTPW", "hunter2", "*"},
		{"EMPTY_PASSWORD", "", same},
		{"PGPASSWORD", "hunter2", "*"},
		{"MYSQL_PWD", "1234", "*"},
		{"api_token", "hunter2", "*"},
		{"TLS_KEY", "two\nlines", "*"},
		{"WEBHOOK_URL", "https://example.com/hunter2", "*"},
		{"SECRET_JSON", `{"a":"hunter2","b":"x://u:p@h"}`, "*"},
		{"DATABASE_URL", "postgresql://app:hunter2@db:5432/app?sslmode=disable", "postgresql://app:*@db:5432/app?sslmode=disable"},
		{"AUTH_DB_URL", "mysql://app:hunter2@db/app", "mysql://app:*@db/app"},
		{"REDIS_URL", "redis://:hunter2@cache", "redis://:*@cache"},
		{"UNESCAPED", "smtp://ann@example.com:a@b/c#d%@mail", "smtp://ann@example.com:*@mail"},
		{"QUESTION_MARK", "redis://:a@b?c@cache/0", "redis://:*@cache/0"},
		{"SLASH_AND_QUESTION_MARK", "redis://:1a/b?c@cache/0", "redis://:*@cache/0"},
		{"LIKE_A_PORT", "postgres://app:12/a?b@db/app", "postgres://app:*@db/app"},
		{"ALL_THREE", "postgres://app:a@b/c?d@db/app?ssl=1", "postgres://app:*@db/app?ssl=1"},
		{"LOCAL_MYSQL", "app:hunter2@/app", "app:*@/app"},
		{"TWO_WORDS", "Server=db;Password=a b;User=app", "Server=db;Password=*;User=app"},
		{"QUOTED", `Server=db;Password = "a;b";`, "Server=db;Password = *;"},
		{"LIKE_A_PARAMETER", "redis://:abckey=def@cache", "redis://:*@cache"},
		{"JDBC_URL", "jdbc:postgresql://db/app?password=hunter2&ssl=true", "jdbc:postgresql://db/app?password=*&ssl=true"},
		{"AT_IN_PARAMETER", "postgres://db:5432/app?password=a@b", "postgres://db:5432/app?password=*"},
		{"MYSQL", "app:hunter2@tcp(db:3306)/app", "app:*@tcp(db:3306)/app"},
		{"REMOTE", "https://hunter2@example.com/a", "https://*@example.com/a"},
		{"BROKERS", "amqp://a:hunter2@one/,amqp://b:hunter2@two/", "amqp://a:*@one/,amqp://b:*@two/"},
		{"TOKEN_AND_URL", "hunter2,http://a:b@c", "*"},
		{"SPACED", "Server=db;Password = hunter2;", "Server=db;Password = *;"},
		{"FLAGS", "--password hunter2 --quiet", "--password * --quiet"},
		{"PWD_DB", "hunter2", "*"},
		{"CONNECTION", "host=db password='a b' user=app", "host=db password=* user=app"},
		{"VCAP_SERVICES", `{"pg":[{"credentials":{"any":["hunter2"],"pin":1234,"uri":"pg://app:hunter2@db"},"name":"db"}]}`,
			`{"pg":[{"credentials":{"any":["*"],"pin":"*","uri":"pg://app:*@db"},"name":"db"}]}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(c.name, c.value)
			want := strings.NewReplacer("*", masked, same, c.value).Replace(c.want)

			rec := httptest.NewRecorder()
			envHandler(rec, httptest.NewRequest("GET", "/env", nil))
			if line := "\n" + c.name + "=" + want + "\n"; !strings.Contains("\n"+rec.Body.String(), line) {
				t.Errorf("the text lacks %q", line)
			}

			rec = httptest.NewRecorder()
			envHandler(rec, httptest.NewRequest("GET", "/env?json=true", nil))
			var values map[string]string
			if err := json.Unmarshal(rec.Body.Bytes(), &values); err != nil || values[c.name] != want {
				t.Errorf("the JSON has %q (%v), want %q", values[c.name], err, want)
			}
		})
	}
}

func FuzzMask(f *testing.F) {
	f.Add("a@b:c/d?key=e")
	f.Add(`{"key": [1, "x://a:b@c"]}`)
	f.Fuzz(func(t *testing.T, text string) {
		if got := mask(text, false); json.Valid([]byte(text)) && !json.Valid([]byte(got)) {
			t.Errorf("%q is JSON, but %q isn't", text, got)
		}

		u := url.URL{Scheme: "postgres", User: url.UserPassword("app", "x"+text), Host: "db"}
		if got := mask(u.String(), false); got != "postgres://app:"+masked+"@db" {
			t.Errorf("%s became %s", &u, got)
		}
	})
}
