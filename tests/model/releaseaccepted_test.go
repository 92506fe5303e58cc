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
	steps    []string // what users must do to upgrade

	needs string // the keyword with which the entry that is being read must go on, or ""
}

func readAccepted(t *testing.T) acceptances {
	text, err := os.ReadFile("../../.ci/differences.txt")
	if err != nil {
		t.Fatal(err)
	}

	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}

	accepted, err := parseAccepted(string(text), version.Release, string(changelog))
	if err != nil {
		t.Fatalf(".ci/differences.txt: %v", err)
	}
	return accepted
}

// parseAccepted reads the list of differences from a release, and checks that the changelog has its upgrade steps.
func parseAccepted(text, release, changelog string) (acceptances, error) {
	var list differenceList
	for i, line := range strings.Split(text+"\n", "\n") {
		if err := list.readLine(line); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if list.release != release {
		return nil, fmt.Errorf("each release starts a new list: delete the entries, and write \"release %s\"", release)
	}

	_, unreleased, _ := strings.Cut(changelog, "## Unreleased\n")
	unreleased, _, _ = strings.Cut(unreleased, "\n## ")
	for _, step := range list.steps {
		if !strings.Contains(unreleased, step) {
			return nil, fmt.Errorf("the section Unreleased of CHANGELOG.md must say: %s", step)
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

	case keyword == "gain" && l.needs == "gain" && rest != "":
		l.needs = "step"
		return nil

	case keyword == "step" && l.needs == "step" && rest != "":
		if rest != "none" {
			l.steps = append(l.steps, rest)
		}
		l.needs = ""
		return nil

	case keyword == "test" && l.needs != "step" && rest != "": // .ci/compat reads these
		l.needs = "gain"
		return nil

	case keyword == "case" && l.needs != "step" && strings.Contains(rest, " "):
		l.needs = "gain"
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
	accepted, err := parseAccepted("release 1.0.0\ncase a/.* ^.Host:\ngain the right host\nstep none", "1.0.0", "")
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
		changelog = "## Unreleased\n### Upgrading\n- If a route has a, set `b` on it.\n## 1.0.0 (abc)\n- Remove c."
		entry     = "release 1.0.0\ntest TestA\ngain safety\n"
	)

	tests := map[string]struct{ text, wantErr string }{
		"no step needed":            {text: entry + "step none"},
		"step in the changelog":     {text: entry + "step set `b` on it"},
		"step not in the changelog": {entry + "step Restart.", "CHANGELOG.md must say: Restart."},
		"step of another release":   {entry + "step Remove c.", "CHANGELOG.md must say: Remove c."},
		"no step":                   {entry, `line 4: the entry must go on with a line "step"`},
		"no step before an entry":   {entry + "test TestB", `line 4: the entry must go on with a line "step"`},
		"no gain": {
			"release 1.0.0\ntest TestA\nstep none",
			`line 3: the entry must go on with a line "gain"`,
		},
		"another release":      {"release 0.9.0", "starts a new list"},
		"no pattern for lines": {"release 1.0.0\ncase a\ngain safety", "line 2: want"},
		"invalid pattern":      {"release 1.0.0\ncase a (\ngain safety", "line 2: error parsing regexp"},
	}

	for name, tt := range tests {
		_, err := parseAccepted(tt.text, "1.0.0", changelog)
		failed := err != nil
		if failed != (tt.wantErr != "") || !strings.Contains(fmt.Sprint(err), tt.wantErr) {
			t.Errorf("%s: got %v, want %q", name, err, tt.wantErr)
		}
	}
}
