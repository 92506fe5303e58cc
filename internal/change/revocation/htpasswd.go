package revocation

import (
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/auth/password"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// noUsers is the value of an htpasswd file that has lost all its lines. A secret cannot be empty.
const noUsers = "# all users of this file are revoked\n"

// htpasswdWithout is [ledger.without] for an htpasswd file. A user whose line is revoked keeps the stored line, if
// there is one.
func (l *ledger) htpasswdWithout(listed, stored *resource.Secret) remainder {
	storedByUser := map[string]password.Entry{}
	if stored != nil {
		entries, _ := password.ParseHtpasswd(stored.Data)
		for _, entry := range entries {
			storedByUser[entry.User] = entry
		}
	}

	// Each line is read alone, because a user's second line would count once the first is gone.
	var kept strings.Builder
	var revoked []grant
	for line := range strings.Lines(listed.Data) {
		entries, _ := password.ParseHtpasswd(line)
		if len(entries) == 0 {
			kept.WriteString(line)
			continue
		}

		entry := entries[0]
		current, hasCurrent := storedByUser[entry.User]
		g := passwordGrant(listed.Key(), entry)
		if !l.isRevoked(g) || current.Hash == entry.Hash {
			kept.WriteString(line)
			continue
		}

		revoked = append(revoked, g)
		if hasCurrent {
			kept.WriteString(current.Text() + "\n")
		}
	}
	if len(revoked) == 0 {
		return remainder{}
	}
	return remainderOf(secretWithUsers(withData(listed, kept.String()), stored), revoked...)
}

// secretWithUsers returns what to store for an htpasswd file whose revoked lines are gone, or nil.
func secretWithUsers(rest, stored *resource.Secret) resource.Object {
	entries, _ := password.ParseHtpasswd(rest.Data)
	switch {
	case len(entries) == 0 && stored == nil:
		return nil
	case len(entries) == 0:
		return withData(rest, noUsers)
	case stored != nil && secretTransition(stored, rest).isEmpty(): // another order of the same lines is no change
		return withData(rest, stored.Data)
	}
	return rest
}
