package handlers

import (
	"encoding/base64"
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/handlers/policy/directives"
)

func TestDirectivesThatCannotWork(t *testing.T) {
	const (
		bcrypt = "$2a$14$Zkx19XLiW6VYouLHR5NmfOFU0z2GTNmpkT/5qqR7hx4IjWJPDhjvG"
		argon2 = "$argon2id$v=19$m=47104,t=1,p=1$c2FsdHNhbHQ$aGFzaGhhc2g"
		apr1   = "$apr1$saltsalt$0123456789abcdefghijkl"
	)
	encoded := base64.StdEncoding.EncodeToString([]byte(bcrypt))
	block := func(text string) string {
		return "ignores request_body, whose options must be in a block with line breaks: write caddy: " +
			strconv.Quote(text)
	}
	lockedOut := func(users, algorithm string) string {
		return "always sends 401 to " + users + ", because basic_auth needs a hash of the type " + algorithm +
			": write the output of caddy hash-password --algorithm " + algorithm +
			", or use the policy basic-auth: {secret: name}"
	}

	for _, tt := range []struct{ text, want string }{
		{"request_body max_size 1KB", block("request_body {\n  max_size 1KB\n}")},
		{"encode gzip\nrequest_body 2MiB", block("request_body {\n  max_size 2MiB\n}")},
		{"request_body /up/* max_size 1KB", block("request_body /up/* {\n  max_size 1KB\n}")},
		{"route {\n  request_body set x\n}", block("request_body {\n  set BODY\n}")},
		{"request_body /up/* {\n  max_size 1KB\n}", ""},
		{"request_body # as the controller writes it", ""},
		{"respond request_body 200", ""},

		{"basic_auth {\n  ada " + bcrypt + "\n  bob " + encoded + "\n}", ""},
		{"basic_auth /a/* argon2id staff {\n  ada " + argon2 + "\n}", ""},
		{"basic_auth {\n  ada " + apr1 + "\n  bob " + bcrypt + "\n  eve password\n}", lockedOut("ada, eve", "bcrypt")},
		{"basic_auth * {\n  ada " + argon2 + "\n}", lockedOut("ada", "bcrypt")},
		{"basic_auth argon2id {\n  ada " + bcrypt + "\n}", lockedOut("ada", "argon2id")},
	} {
		var handler directives.Handler
		if err := json.Unmarshal([]byte(strconv.Quote(tt.text)), &handler); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(handler.Lint(policy.LintContext{}), "\n"); got != tt.want {
			t.Errorf("%q: got %q, want %q", tt.text, got, tt.want)
		}
	}
}
