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

// differenceList is the content of .ci/differences.txt.
type differenceList struct {
	release  string
	accepted acceptances
	actions  []string // what users must do, other than nothing

	needs string // the keyword with which the entry that is being read must go on, or ""
}

func readAccepted(t *testing.T) acceptances {
	text, err := os.ReadFile("../../.ci/differences.txt")
	if err != nil {
		t.Fatal(err)
	}

	guide, err := os.ReadFile("../../docs/upgrading.md")
	if err != nil {
		t.Fatal(err)
	}

	accepted, err := parseAccepted(string(text), version.Release, string(guide))
	if err != nil {
		t.Fatalf(".ci/differences.txt: %v", err)
	}
	return accepted
}

// parseAccepted reads the list of differences from a release, and checks that the upgrade guide has its actions.
func parseAccepted(text, release, guide string) (acceptances, error) {
	var list differenceList
	for i, line := range strings.Split(text+"\n", "\n") {
		if err := list.readLine(line); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if list.release != release {
		return nil, fmt.Errorf("each release starts a new list: delete the entries, and write \"release %s\"", release)
	}

	heading := "## From " + release
	_, section, _ := strings.Cut(guide, heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, action := range list.actions {
		if !strings.Contains(section, action) {
			return nil, fmt.Errorf("the section %q of docs/upgrading.md must say: %s", heading, action)
		}
	}

	return list.accepted, nil
}

func (l *differenceList) readLine(line string) error {
	keyword, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
	switch {
	case strings.HasPrefix(keyword, "#"), keyword == "" && l.needs == "":
		return nil

	case keyword == "release" && l.needs == "":
		l.release = rest
		return nil

	case keyword == "because" && l.needs == "because" && rest != "":
		l.needs = "action"
		return nil

	case keyword == "action" && l.needs == "action" && rest != "":
		if rest != "nothing" {
			l.actions = append(l.actions, rest)
		}
		l.needs = ""
		return nil

	case keyword == "test" && l.needs != "action" && rest != "": // .ci/compat reads these
		l.needs = "because"
		return nil

	case keyword == "case" && l.needs != "action" && strings.Contains(rest, " "):
		l.needs = "because"
		return l.readCase(rest)

	case l.needs != "":
		return fmt.Errorf("the entry must go on with a line %q", l.needs)
	}

	return errors.New(`want "test NAME" or "case CASES LINES"`)
}

func (l *differenceList) readCase(patterns string) error {
	casePattern, linePattern, _ := strings.Cut(patterns, " ")
	cases, caseErr := regexp.Compile("^(" + casePattern + ")$")
	lines, lineErr := regexp.Compile(strings.TrimSpace(linePattern))
	l.accepted = append(l.accepted, acceptance{cases, lines})
	return errors.Join(caseErr, lineErr)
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
	accepted, err := parseAccepted("release 1.0.0\ncase a/.* ^.Host:\nbecause it says so\naction nothing", "1.0.0", "")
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

	const (
		guide = "## From 1.0.0\nIf a route has a, set `b` on it.\n## From 0.9.0\nRemove c."
		entry = "release 1.0.0\ntest TestA\nbecause why\n"
	)

	tests := map[string]struct{ text, wantErr string }{
		"no action needed":           {text: entry + "action nothing"},
		"action in the guide":        {text: entry + "action set `b` on it"},
		"action not in the guide":    {entry + "action Restart.", "docs/upgrading.md must say: Restart."},
		"action for another release": {entry + "action Remove c.", "docs/upgrading.md must say: Remove c."},
		"no action":                  {entry, `line 4: the entry must go on with a line "action"`},
		"no action before an entry":  {entry + "test TestB", `line 4: the entry must go on with a line "action"`},
		"no reason": {
			"release 1.0.0\ntest TestA\naction nothing",
			`line 3: the entry must go on with a line "because"`,
		},
		"earlier release":      {"release 0.9.0", "starts a new list"},
		"no pattern for lines": {"release 1.0.0\ncase a\nbecause why", "line 2: want"},
		"invalid pattern":      {"release 1.0.0\ncase a (\nbecause why", "line 2: error parsing regexp"},
	}

	for name, tt := range tests {
		_, err := parseAccepted(tt.text, "1.0.0", guide)
		failed := err != nil
		if failed != (tt.wantErr != "") || !strings.Contains(fmt.Sprint(err), tt.wantErr) {
			t.Errorf("%s: got %v, want %q", name, err, tt.wantErr)
		}
	}
}
