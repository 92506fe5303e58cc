package model

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/version"
)

// acceptance is a line "case" of .ci/differences.txt.
type acceptance struct{ cases, lines *regexp.Regexp }

type acceptances []acceptance

func readAccepted(t *testing.T) acceptances {
	text, err := os.ReadFile("../../.ci/differences.txt")
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := parseAccepted(string(text), version.Release)
	if err != nil {
		t.Fatalf(".ci/differences.txt: %v", err)
	}
	return accepted
}

func parseAccepted(text, release string) (accepted acceptances, err error) {
	var current, needsReason bool
	for i, line := range strings.Split(text+"\n", "\n") {
		keyword, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch {
		case keyword == "" && needsReason:
			return nil, fmt.Errorf("line %d: the entry must end with a line \"because\"", i)
		case keyword == "", strings.HasPrefix(keyword, "#"):
		case keyword == "release":
			current = rest == release
		case keyword == "because" && rest != "":
			needsReason = false
		case keyword == "test" && rest != "": // .ci/compat reads these
			needsReason = true
		case keyword == "case" && strings.Contains(rest, " "):
			casePattern, linePattern, _ := strings.Cut(rest, " ")
			cases, caseErr := regexp.Compile("^(" + casePattern + ")$")
			lines, lineErr := regexp.Compile(strings.TrimSpace(linePattern))
			if err := errors.Join(caseErr, lineErr); err != nil {
				return nil, fmt.Errorf("line %d: %w", i+1, err)
			}
			accepted, needsReason = append(accepted, acceptance{cases, lines}), true
		default:
			return nil, fmt.Errorf("line %d: want \"test NAME\", \"case CASES LINES\" or \"because REASON\"", i+1)
		}
	}
	if !current {
		return nil, fmt.Errorf("each release starts a new list: delete the entries, and write \"release %s\"", release)
	}
	return accepted, nil
}

// covers reports whether every changed line of a difference is accepted.
func (accepted acceptances) covers(d difference) bool {
	for line := range strings.SplitSeq(d.diff, "\n") {
		changed := strings.HasPrefix(line, "-") || strings.HasPrefix(line, "+")
		matches := func(a acceptance) bool { return a.cases.MatchString(d.name) && a.lines.MatchString(line) }
		if changed && !slices.ContainsFunc(accepted, matches) {
			return false
		}
	}
	return true
}

func TestAcceptingOneDifferenceAcceptsNoOther(t *testing.T) {
	t.Parallel()
	accepted, err := parseAccepted("release 1.0.0\ncase a/.* ^.Host:\nbecause the manual says so", "1.0.0")
	if err != nil {
		t.Fatal(err)
	}
	const old, otherHost = "200\nHost: a\n", "200\nHost: b\n"
	before := transcript{"same": old, "a/host": old, "a/both": old, "a/refused": old, "ba/host": old}
	after := transcript{"same": old, "a/host": otherHost, "a/both": "500\nHost: b\n", "ba/host": otherHost, "new": old}
	var got []string
	for _, d := range slices.DeleteFunc(differences(before, after), accepted.covers) {
		got = append(got, d.name)
	}
	if want := []string{"a/both", "a/refused", "ba/host"}; !slices.Equal(got, want) {
		t.Errorf("got the differences %q, want %q", got, want)
	}
}

func TestListOfDifferences(t *testing.T) {
	t.Parallel()
	readAccepted(t)
	for text, want := range map[string]string{
		"release 0.9.0":                        "starts a new list",
		"release 1.0.0\ntest TestA":            "line 2: the entry must end",
		"release 1.0.0\ncase a\nbecause why":   "line 2: want",
		"release 1.0.0\ncase a (\nbecause why": "line 2: error parsing regexp",
	} {
		if _, err := parseAccepted(text, "1.0.0"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
