package change

import (
	"strconv"

	"github.com/dgate-io/caddy-dgate/internal/auth/password"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// passwordWarnings warns if a deployment brings back lines that manual changes have removed from an htpasswd file. Such
// a file holds many credentials, so a new value of its secret does not show that each of them is new.
//
// The warning has line numbers and no names, because the names are part of the secret.
func (d *drift) passwordWarnings(key resource.Key, versions driftVersions) lint.Findings {
	if key.Kind != "secret" || versions.undecrypted {
		return nil
	}

	lines := versions.revivedLines()
	switch len(lines) {
	case 0:
		return nil
	case 1:
		return d.warn(lint.RevivedPassword, key, "data", "bring back a removed password, in line "+lines[0])
	}
	return d.warn(lint.RevivedPassword, key, "data", "bring back removed passwords, in lines "+joinFirstNames(lines))
}

// revivedLines returns the numbers of the lines in a secret's next value whose user and hash an earlier value has, and
// the current one lacks.
func (v driftVersions) revivedLines() (numbers []string) {
	type login struct {
		user string
		hash password.Hash
	}

	removed := map[login]bool{}
	for _, old := range v.earlier {
		for _, entry := range old.htpasswdEntries() {
			removed[login{entry.User, entry.Hash}] = true
		}
	}
	for _, entry := range v.current.htpasswdEntries() {
		delete(removed, login{entry.User, entry.Hash})
	}

	for _, entry := range v.next.htpasswdEntries() {
		if removed[login{entry.User, entry.Hash}] {
			numbers = append(numbers, strconv.Itoa(entry.Line))
		}
	}
	return numbers
}

// htpasswdEntries returns the usable lines of a secret. A secret that is no htpasswd file has none.
func (f fieldValues) htpasswdEntries() []password.Entry {
	entries, _ := password.ParseHtpasswd(f["data"])
	return entries
}
