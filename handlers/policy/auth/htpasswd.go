package auth

import (
	"errors"
	"fmt"
	"hash/maphash"
	"regexp"
	"strings"
	"unicode"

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

// parseHtpasswd reads lines of the form name:hash. As in Apache and nginx, it ignores comments and further fields, and
// only the first line of a user counts.
func parseHtpasswd(text string) *htpasswd {
	file := &htpasswd{hashesByUser: map[string]password.Hash{}, seed: maphash.MakeSeed(), queue: password.NewQueue()}
	firstLines := map[string]int{}

	for i, line := range strings.Split(text, "\n") {
		// Joined files can have a byte order mark on any line.
		line = strings.TrimSpace(strings.TrimPrefix(line, "\ufeff"))
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}

		number := i + 1
		user, hash, err := parseHtpasswdLine(line)
		if first, repeated := firstLines[user]; repeated {
			err = fmt.Errorf("it repeats the user of line %d", first)
		} else if user != "" {
			firstLines[user] = number
		}
		if err != nil {
			file.problems = append(file.problems, fmt.Sprintf("line %d: %v", number, err))
			continue
		}

		file.hashesByUser[user] = hash
		file.hashes = append(file.hashes, hash)
	}
	return file
}

// wholeHash matches a hash that has lost or gained no characters, as one does that a shell has expanded.
var wholeHash = regexp.MustCompile(`^\$(apr1\$[^$]{0,8}\$[./0-9A-Za-z]{22}|2[a-z]?\$\d\d\$[./0-9A-Za-z]{53})$`)

// parseHtpasswdLine returns the user of a line even if the hash is unusable.
func parseHtpasswdLine(line string) (user string, hash password.Hash, err error) {
	user, fields, hasColon := strings.Cut(line, ":")
	if !hasColon || user == "" || strings.ContainsFunc(line, isStrayControl) {
		return "", hash, errors.New("it must be name:hash, in UTF-8")
	}
	if user != strings.TrimSpace(user) { // a header would lose the space, and so name another user
		return "", hash, errors.New("the name ends with a space")
	}

	text, _, _ := strings.Cut(fields, ":")
	if hash, err = password.ParseHash(text); err != nil {
		return user, hash, err
	}
	if !wholeHash.MatchString(text) {
		return user, hash, errors.New("the hash is incomplete, or has extra characters")
	}
	return user, hash, nil
}

func isStrayControl(r rune) bool { return unicode.IsControl(r) && r != '\t' }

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
