package resource

import (
	"regexp"
	"strings"
)

// unexpanded matches a reference to a variable or file, as shells, templates, Caddy and curl write it.
var unexpanded = regexp.MustCompile(
	`^(\$[A-Z][A-Z0-9_]+|\$[a-z][a-z0-9]*(_[a-z0-9]+)+|\$env:\w+|%[A-Z][A-Z0-9_]+%|\$\{.+\}|\$\(.+\)|` +
		`\{\{.+\}\}|\{\$\w+(:.*)?\}|\{ ?(?i:env|file|vault)[.:].+\}|@([.~]*/[\w./-]+|[\w./-]+\.[a-z]{3,5}))$`,
)

// IsUnexpandedReference reports whether a credential is only a reference, such as $ADMIN_TOKEN, which anyone could
// guess.
func IsUnexpandedReference(credential string) bool {
	credential = strings.TrimSpace(credential)
	// Every request with a key gets here, and the first character rules out most.
	return credential != "" && strings.IndexByte("$%{@", credential[0]) >= 0 && unexpanded.MatchString(credential)
}

// UnexpandedProblem completes a sentence that begins with the name of an [IsUnexpandedReference] field or option.
const UnexpandedProblem = "looks like an unexpanded variable or file name, which could be guessed; " +
	"write {env.NAME} in a resource file or Caddyfile, or <field>@=<file> in a command"
