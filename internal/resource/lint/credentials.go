package lint

import (
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// These rules are about keys, tokens and secrets.
var (
	GuessableCredential = define(
		"guessable-credential",
		"The value of a secret is the name of a variable or file, such as `$API_KEY`. That string itself is the "+
			"credential, and anyone can guess it.",
		"Write `{env.NAME}` in a resource file, or `value@=file` in a command. Replace the credential if it was stored.",
	)
	MissingSecret = define("missing-secret",
		"A policy or service names a secret that does not exist, so its requests get 503.",
		"Create the secret. If it is stored separately from the files, ignore this warning in `check`.")
	UnusableSecret = define("unusable-secret",
		"A secret does not have the form that its policy or service needs, so their requests fail.",
		"Store a value as the message describes.")
	RevivedCredential = define("revived-credential",
		"A restore brings back a key, token or secret that has been deleted, replaced or restricted since the backup: "+
			"by files, or in another cluster, or by hand if you use `--credentials restore`.",
		"Apply your resource files after the restore, or revoke the credential.")
)

var alreadyExpired = define("already-expired",
	"`expiresAt` is in the past, so the resource has no effect.",
	"Set a later time, or remove the resource.")

// GuessableCredentialFindings reports a validated key, token or secret whose value is an unexpanded variable. For a
// secret, that is only a warning, because someone else may have chosen the value. obj may be nil.
func GuessableCredentialFindings(obj resource.Object) Findings {
	rule := Defect
	field := "value"
	guessable := false
	switch obj := obj.(type) {
	case *resource.APIKey:
		guessable = obj.Guessable
	case *resource.Token:
		guessable = obj.Guessable
	case *resource.Secret:
		rule = GuessableCredential
		field = "data"
		guessable = resource.IsUnexpandedReference(obj.Data)
	}
	if !guessable {
		return nil
	}

	var f Findings
	f.Add(rule, field, "%s %s", field, resource.UnexpandedProblem)
	return f.AttributedTo(obj.Key())
}

// ExpiredFindings reports a resource whose expiresAt has passed.
func ExpiredFindings(obj resource.Object, now time.Time) Findings {
	key := obj.Key()
	kind, ok := resource.KindByName(key.Kind)
	if !ok || !kind.ExpiresAt(obj).HasPassed(now) {
		return nil
	}

	name := key.Name
	if kind.Scope == resource.InCollection {
		_, name, _ = strings.Cut(name, "/") // a document's key is its collection, a slash and its ID
	}
	return Findings{alreadyExpired.At(key, "expiresAt", "%s %s: its expiresAt is in the past", key.Kind, name)}
}
