package directives

import (
	"cmp"
	"encoding/base64"
	"regexp"
	"strings"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"golang.org/x/crypto/bcrypt"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// argumentFindings returns the findings about directives in text that Caddy accepts, although they cannot work.
func argumentFindings(text string) (findings lint.Findings) {
	tokens, _ := caddyfile.Tokenize([]byte(text), "use") // Provision reports the error
	for d := caddyfile.NewDispenser(tokens); d.Next(); {
		name := d.Val()
		matcher, args := cutMatcher(d.RemainingArgs())
		switch name {
		case "request_body":
			findings = append(findings, requestBodyFindings(matcher, args)...)
		case "basic_auth", "basicauth":
			findings = append(findings, basicAuthFindings(d, args)...)
		}
	}
	return findings
}

// cutMatcher splits the arguments of a directive into its matcher, if it has one, and the rest.
func cutMatcher(args []string) (matcher string, rest []string) {
	if len(args) > 0 && matcherPattern.MatchString(args[0]) {
		return args[0], args[1:]
	}
	return "", args
}

var (
	matcherPattern = regexp.MustCompile(`^([/@]|\*$)`)
	sizePattern    = regexp.MustCompile(`\d[\d.]* ?[A-Za-z]*`)
)

// requestBodyFindings refuses a request_body that has arguments, because Caddy reads only its block.
func requestBodyFindings(matcher string, args []string) (findings lint.Findings) {
	if len(args) == 0 {
		return nil
	}

	size := cmp.Or(sizePattern.FindString(strings.Join(args, " ")), "1MB")
	option := "max_size " + strings.ReplaceAll(size, " ", "")
	if args[0] == "set" {
		option = "set BODY"
	}

	block := strings.TrimSpace("request_body "+matcher) + " {\n  " + option + "\n}"
	findings.Add(lint.Defect, "",
		"ignores request_body, whose options must be in a block with line breaks: write caddy: %q", block)
	return findings
}

// basicAuthFindings consumes the block of basic_auth, and warns about users who can never log in. args are those after
// the matcher. A value may be a password, so the warning does not show it.
func basicAuthFindings(d *caddyfile.Dispenser, args []string) (findings lint.Findings) {
	algorithm := "bcrypt"
	if len(args) > 0 {
		algorithm = args[0]
	}

	var lockedOut []string
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		user := d.Val()
		if values := d.RemainingArgs(); len(values) == 1 && isUnusableHash(algorithm, values[0]) {
			lockedOut = append(lockedOut, user)
		}
	}

	if lockedOut != nil {
		findings.Add(lint.UnusablePasswordHash, "",
			"always sends 401 to %s, because basic_auth needs a hash of the type %s: write the output of "+
				"caddy hash-password --algorithm %[2]s, or use the policy basic-auth: {secret: name}",
			strings.Join(lockedOut, ", "), algorithm)
	}
	return findings
}

// isUnusableHash reports whether basic_auth accepts value, although no password can match it.
func isUnusableHash(algorithm, value string) bool {
	if !strings.HasPrefix(value, "$") {
		decoded, err := base64.StdEncoding.DecodeString(value)
		if err != nil {
			return false // Provision reports the error
		}
		value = string(decoded)
	}

	if algorithm == "argon2id" {
		return !strings.HasPrefix(value, "$argon2id$")
	}
	_, err := bcrypt.Cost([]byte(value))
	return err != nil
}
