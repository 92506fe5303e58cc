package password

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// Entry is a usable line of an htpasswd file.
type Entry struct {
	Line int // from 1
	User string
	Hash Hash
}

// Text returns the entry as a line, without a line end.
func (e Entry) Text() string { return e.User + ":" + e.Hash.text }

// ParseHtpasswd reads lines of the form name:hash. As in Apache and nginx, it ignores comments and further fields, and
// only the first line of a user counts. problems describes the lines that it leaves out, and never quotes the file.
func ParseHtpasswd(text string) (entries []Entry, problems []string) {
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
			problems = append(problems, fmt.Sprintf("line %d: %v", number, err))
			continue
		}

		entries = append(entries, Entry{Line: number, User: user, Hash: hash})
	}
	return entries, problems
}

// wholeHash matches a hash that has lost or gained no characters, as one does that a shell has expanded.
var wholeHash = regexp.MustCompile(`^\$(apr1\$[^$]{0,8}\$[./0-9A-Za-z]{22}|2[a-z]?\$\d\d\$[./0-9A-Za-z]{53})$`)

// parseHtpasswdLine returns the user of a line even if the hash is unusable.
func parseHtpasswdLine(line string) (user string, hash Hash, err error) {
	user, fields, hasColon := strings.Cut(line, ":")
	if !hasColon || user == "" || strings.ContainsFunc(line, isStrayControl) {
		return "", hash, errors.New("it must be name:hash, in UTF-8")
	}
	if user != strings.TrimSpace(user) { // a header would lose the space, and so name another user
		return "", hash, errors.New("the name ends with a space")
	}

	text, _, _ := strings.Cut(fields, ":")
	if hash, err = ParseHash(text); err != nil {
		return user, hash, err
	}
	if !wholeHash.MatchString(text) {
		return user, hash, errors.New("the hash is incomplete, or has extra characters")
	}
	return user, hash, nil
}

func isStrayControl(r rune) bool { return unicode.IsControl(r) && r != '\t' }

// HasDoubledDollars reports whether an htpasswd file has a line that is unusable only because each dollar sign of its
// hash is written twice, as a Compose file requires.
func HasDoubledDollars(text string) bool {
	for line := range strings.Lines(text) {
		_, hash, _ := strings.Cut(strings.TrimSpace(line), ":")
		if strings.HasPrefix(hash, "$$") && wholeHash.MatchString(strings.ReplaceAll(hash, "$$", "$")) {
			return true
		}
	}
	return false
}
