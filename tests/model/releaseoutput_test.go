package model

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A release may add three things to the output of a command: JSON fields, warnings under new rule names, and notes and
// caveats of audit. This file gives each of them lines of their own, and then leaves those out.

// ruleSet has the names of warning rules.
type ruleSet map[string]bool

// ruleHeading matches the heading of a rule in the reference of warnings.
var ruleHeading = regexp.MustCompile(`(?m)^## ([a-z0-9-]+)$`)

// readRules returns the rules of the release whose source is in a directory.
func readRules(t *testing.T, source string) ruleSet {
	page, err := os.ReadFile(filepath.Join(source, "docs/reference/findings.md"))
	if err != nil {
		t.Fatal(err)
	}

	rules := ruleSet{}
	for _, match := range ruleHeading.FindAllStringSubmatch(string(page), -1) {
		rules[match[1]] = true
	}
	if len(rules) == 0 {
		t.Fatalf("%s lists no rules", source)
	}

	return rules
}

var (
	// timestamp matches the times that vary between two runs. Those of periods are whole hours, and stay.
	timestamp = regexp.MustCompile(`\b20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`)

	// logPosition matches the JSON fields with an index of the Raft log, which also has internal entries.
	logPosition = regexp.MustCompile(`("(index|version)": ?)\d+`)

	// warningCount matches the end of a line of deploy, whose number includes the warnings of new rules.
	warningCount = regexp.MustCompile(`stop nothing: \d+$`)

	// namedRule matches a line of text about a warning or its acceptance. One of its groups is the rule.
	namedRule = regexp.MustCompile(` \[([a-z0-9-]+)\]$|^(?: +--accept|accepted:) ([a-z0-9-]+):\S*\b[0-9a-f]{6}$`)

	// excerptLine matches the lines with which check shows the place of a warning.
	excerptLine = regexp.MustCompile(`^$|^  [ >] +\d* \||^  at \S+:\d+:\d+$`)
)

// outputLines returns the lines to compare for what a command has written to one stream.
func outputLines(output string, rules ruleSet) []string {
	output = logPosition.ReplaceAllString(maskUnstable(output), "${1}0")
	output = timestamp.ReplaceAllStringFunc(output, func(text string) string {
		if strings.HasSuffix(text, ":00:00Z") {
			return text
		}
		return "TIME"
	})

	var value any
	decoder := json.NewDecoder(strings.NewReader(output))
	decoder.UseNumber()
	if json.Valid([]byte(output)) && decoder.Decode(&value) == nil {
		return jsonLines("", value, rules)
	}

	return textLines(output, rules)
}

func textLines(output string, rules ruleSet) []string {
	var lines []string
	inNewWarning := false
	for line := range strings.Lines(output) {
		line = warningCount.ReplaceAllString(strings.TrimSuffix(line, "\n"), "stop nothing: …")

		if match := namedRule.FindStringSubmatch(line); match != nil {
			inNewWarning = !rules[match[1]+match[2]]
		} else if !excerptLine.MatchString(line) {
			inNewWarning = false
		}

		switch note, isNote := strings.CutPrefix(line, "note: "); {
		case inNewWarning:
		case isNote:
			lines = append(lines, noteLines(note)...)
		default:
			lines = append(lines, line)
		}
	}

	return lines
}

// noteLines returns a line for each caveat in a note of audit, such as "route shop/a: one; another".
func noteLines(note string) []string {
	subject, caveats, found := strings.Cut(note, ": ")
	if !found {
		return []string{"note: " + note}
	}

	var lines []string
	for caveat := range strings.SplitSeq(caveats, "; ") {
		lines = append(lines, "note: "+subject+": "+caveat)
	}
	return lines
}

// jsonLines returns a line such as `json .results[0].kind = "route"` for each scalar and each empty container.
func jsonLines(path string, value any, rules ruleSet) []string {
	var lines []string
	switch value := value.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			lines = append(lines, jsonLines(path+"."+name, value[name], rules)...)
		}
		if len(value) > 0 {
			return lines
		}

	case []any:
		items := slices.DeleteFunc(slices.Clone(value), rules.lacksRuleOf)
		for i, item := range items {
			lines = append(lines, jsonLines(fmt.Sprintf("%s[%d]", path, i), item, rules)...)
		}
		if len(value) > 0 && (len(items) > 0 || path != "") {
			return lines
		}
		return []string{"json " + path + " = []"}

	case string:
		if strings.HasPrefix(path, ".notes[") { // without its index, which a new note would change
			return []string{"note: " + value}
		}
		if strings.HasSuffix(path, ".caveat") {
			for caveat := range strings.SplitSeq(value, "; ") {
				lines = append(lines, "json "+path+" = "+caveat)
			}
			return lines
		}
	}

	return []string{"json " + path + " = " + toJSON(value)}
}

// lacksRuleOf reports whether a JSON value is a warning of another rule.
func (rules ruleSet) lacksRuleOf(value any) bool {
	warning, _ := value.(map[string]any)
	rule, _ := warning["rule"].(string)
	return rule != "" && !rules[rule]
}

var (
	jsonField = regexp.MustCompile(`^stdout json (.*?) = `)
	listIndex = regexp.MustCompile(`\[\d+\]`)
)

// fieldOf returns the path of a line from jsonLines without the indexes of lists, or "" for any other line.
func fieldOf(line string) string {
	match := jsonField.FindStringSubmatch(line)
	if match == nil {
		return ""
	}
	return listIndex.ReplaceAllString(match[1], "[]")
}

// withoutAdditions returns the new result of a command without the fields, notes and caveats that the old one lacks.
//
// A field is new only if the old result has it nowhere. One that appears in one more item has changed its value.
func withoutAdditions(before, after string) string {
	oldLines, oldFields := map[string]bool{}, map[string]bool{}
	for line := range strings.Lines(before) {
		oldLines[line] = true
		oldFields[fieldOf(line)] = true
	}

	var kept strings.Builder
	for line := range strings.Lines(after) {
		field := fieldOf(line)
		isNote := strings.HasPrefix(line, "stdout note: ") || strings.HasSuffix(field, ".caveat")
		isNewNote := isNote && !oldLines[line]
		isNewField := field != "" && !oldFields[field]
		if !isNewNote && !isNewField {
			kept.WriteString(line)
		}
	}

	return kept.String()
}

func TestOnlyAdditionsToOutputAreIgnored(t *testing.T) {
	t.Parallel()
	const (
		warning    = "warning: route a has no guard [old-rule]\n"
		newWarning = "warning: route a is odd [new-rule]\n  > 3 | name: a\n      | ^\n\n"
		stop       = "  route a has no guard [old-rule]\n      --accept old-rule:route/a:1f2e3d\n"
		newStop    = "  route a is odd [new-rule]\n      --accept new-rule:route/a:1f2e3d\n"
	)

	tests := map[string]struct {
		command, before, after string
		same                   bool
	}{
		"new field":   {before: `[{"a": 1}]`, after: `[{"a": 1, "b": {"c": 2}}]`, same: true},
		"lost field":  {before: `[{"a": 1, "b": 2}]`, after: `[{"a": 1}]`},
		"other value": {before: `{"a": 1}`, after: `{"a": "1"}`},
		"field in more rows": {
			before: `[{"a": 1, "b": true}, {"a": 2}]`,
			after:  `[{"a": 1, "b": true}, {"a": 2, "b": true}]`,
		},
		"another row": {before: `[{"a": 1}]`, after: `[{"a": 1}, {"a": 2}]`},
		"first row":   {before: `{"rows": []}`, after: `{"rows": [{"a": 1}]}`},

		"new caveat":       {before: `{"caveat": "a"}`, after: `{"caveat": "b; a"}`, same: true},
		"reworded caveat":  {before: `{"caveat": "a"}`, after: `{"caveat": "b"}`},
		"new note":         {before: "note: route a: b\n", after: "note: c\nnote: route a: b; d\n", same: true},
		"new note in JSON": {before: `{"notes": ["a"]}`, after: `{"notes": ["b", "a"]}`, same: true},
		"other period":     {before: "2027-01-01T00:00:00Z", after: "2027-02-01T00:00:00Z"},
		"other time and index": {
			before: `{"index": 7, "at": "2027-01-01T10:20:30.4Z"}`,
			after:  `{"index": 8, "at": "2027-01-01T10:21:00Z"}`,
			same:   true,
		},
		"lost note": {before: "table\nnote: a\n", after: "table\n"},

		"new rule":              {before: warning + "end\n", after: newWarning + warning + "end\n", same: true},
		"line after a new rule": {before: "", after: newWarning + "end\n"},
		"new rule in JSON": {
			before: `[{"rule": "old-rule"}]`,
			after:  `[{"rule": "new-rule"}, {"rule": "old-rule"}]`,
			same:   true,
		},
		"only new rules in JSON": {before: `[]`, after: `[{"rule": "new-rule"}]`, same: true},
		"old rule once more":     {before: warning, after: warning + warning},
		"reworded warning":       {before: warning, after: strings.Replace(warning, "has no", "lacks a", 1)},

		"new reason to stop": {before: stop, after: newStop + stop, same: true},
		"other digest":       {before: stop, after: strings.Replace(stop, "1f2e3d", "1f2e3e", 1)},
		"order in deploy":    {command: "dgate-cli deploy", before: "a\nb\n", after: "b\na\n", same: true},
		"order elsewhere":    {before: "a\nb\n", after: "b\na\n"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			command, rules := pipelineCommand{line: tt.command}, ruleSet{"old-rule": true}
			before := commandResult{stdout: tt.before}.describe(command, rules)
			after := commandResult{stdout: tt.after}.describe(command, rules)

			diff := cmp.Diff(before, withoutAdditions(before, after))
			if same := diff == ""; same != tt.same {
				t.Errorf("the results are the same: %t, want %t\n%s", same, tt.same, diff)
			}
		})
	}
}
