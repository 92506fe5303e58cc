package kong

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// SetStoredConsumers lets a project keep the names that an import without a project has given to consumers, and so
// their quotas and usage. usernames has each stored consumer's username in Kong by its name, or "" if it is not from
// such an import.
func (o *Options) SetStoredConsumers(usernames map[string]string) {
	o.storedUsernames = usernames
	o.storedNames = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(usernames)) {
		if username := usernames[name]; username != "" && o.storedNames[username] == "" {
			o.storedNames[username] = name
		}
	}
}

// consumerName names a consumer. In a project (resource files that own their resources), the name depends on no other
// consumer. So an edit of the file cannot pass a consumer's usage, or its keys from "key create", to someone else.
func (c *converter) consumerName(o *object, wanted string) string {
	name := validName("consumer", wanted)
	hasValidName := o.text("username") == name
	isOfAnother := c.storedUsernames[name] != "" && c.storedUsernames[name] != wanted
	if !c.ForProject || (hasValidName && !isOfAnother) {
		return c.uniqueNameReported("consumer", wanted, o.startLine)
	}

	// A custom ID may equal the username of another consumer.
	name = withDigest(name, cmp.Or(o.text("username"), "\x00"+wanted))

	// A stored consumer with that name is the project's own, even if an earlier import has left another.
	_, isStored := c.storedUsernames[name]
	if earlier := c.storedNames[wanted]; earlier != "" && !isStored && c.Usernames[earlier] == "" {
		name = earlier
		c.Adopted[name] = wanted
	}

	if c.uniqueName("consumer", name) != name {
		o.reportInvalid("custom_id", "or username is already used by another consumer")
	}
	if name != wanted {
		c.report(Differs, o.startLine, "consumer %.128q is named %s here", wanted, name)
	}
	return name
}

// keyName names a key. In a project, the name gets a digest instead of a number, because a numbered name may belong to
// a key from "key create", which the project would replace. The name of a key from a variable reveals nothing about its
// value.
func (c *converter) keyName(cons *consumer, key expanded, hash string) string {
	if c.ForProject {
		return c.uniqueName("key", withDigest(cons.name, cmp.Or(key.variable, hash)))
	}
	return c.uniqueName("key", cons.name)
}

// withDigest appends a short hash of identity to a name.
func withDigest(name, identity string) string {
	return fmt.Sprintf("%.64s-%.4x", name, sha256.Sum256([]byte(identity)))
}

// foreignReference matches what secret managers and deployment tools replace, beyond [resource.IsUnexpandedReference].
var foreignReference = regexp.MustCompile(
	`^([\w+.-]+://.*|(vault|arn):.+|\$[\w.-]+|%\w+%|ENC\[.*\]|<.+>|#\{.+\}#?|\(\(.+\)\)|__\w+__)$`,
)

// rejectUnexpandedReference fails in a project if the file has an unexpanded reference in place of a credential. Anyone
// could guess such a value, and that can no longer be noticed once it has been converted to a hash or a secret.
func (c *converter) rejectUnexpandedReference(line int, what string, value expanded) {
	if !c.ForProject || value.fromEnvironment || value.variable != "" {
		return
	}

	text := strings.TrimPrefix(strings.TrimSpace(value.text), "Bearer ")
	if resource.IsUnexpandedReference(text) || foreignReference.MatchString(text) {
		c.addError(
			line, "%s looks like a reference that was not expanded; put the value into a variable, and write ${NAME}",
			what,
		)
	}
}
