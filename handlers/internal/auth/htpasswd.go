package auth

import (
	"fmt"
	"hash/maphash"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/auth/password"
)

// htpasswd is a parsed htpasswd file. It does not change after parsing.
type htpasswd struct {
	hashesByUser map[string]password.Hash
	hashes       []password.Hash // the same, for choosing a stand-in
	seed         maphash.Seed
	queue        *password.Queue
	problems     []string // of the lines that were left out; they never quote the file
}

// parseHtpasswd prepares a file for checking logins.
func parseHtpasswd(text string) *htpasswd {
	entries, problems := password.ParseHtpasswd(text)
	file := &htpasswd{
		hashesByUser: map[string]password.Hash{},
		seed:         maphash.MakeSeed(),
		queue:        password.NewQueue(),
		problems:     problems,
	}

	for _, entry := range entries {
		file.hashesByUser[entry.User] = entry.Hash
		file.hashes = append(file.hashes, entry.Hash)
	}
	return file
}

// hashOf returns the hash of a user. An unknown user gets that of some other user as a stand-in, so that the time of
// the comparison does not reveal who exists, even if the hashes differ in cost. The file must have a user.
func (f *htpasswd) hashOf(user string) (hash password.Hash, exists bool) {
	if own, found := f.hashesByUser[user]; found {
		return own, true
	}
	return f.hashes[maphash.String(f.seed, user)%uint64(len(f.hashes))], false
}

// maxListedProblems is how many unusable lines a message names.
const maxListedProblems = 5

// needs completes "the secret must have …", or returns "" if the file has users and no unusable line.
func (f *htpasswd) needs() string {
	if len(f.problems) == 0 {
		if len(f.hashes) == 0 {
			return "a user, as htpasswd -B writes it"
		}
		return ""
	}

	listed := strings.Join(f.problems[:min(len(f.problems), maxListedProblems)], "; ")
	if more := len(f.problems) - maxListedProblems; more > 0 {
		listed += fmt.Sprintf("; and %d more", more)
	}
	return "one line for each user, as htpasswd -B writes it (" + listed + ")"
}
