package plan

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// SignByAction has the prefix with which a plan shows each action. Unchanged resources have none, because they are only
// counted.
var SignByAction = map[string]string{adminapi.Created: "+", adminapi.Changed: "~", adminapi.Deleted: "-"}

// Print prints the JSON of a plan in the output format, with the warnings so far as its findings.
func Print(s *session.Session, data json.RawMessage) error {
	if len(s.Warnings) == 0 {
		return s.PrintData(data)
	}
	members, err := display.ParseObject(data)
	if err != nil {
		return err
	}
	findings, err := resource.MarshalUnescaped(s.Warnings)
	if err != nil {
		return err
	}
	return s.PrintData(display.ObjectOf(append(members, display.Member{Name: "findings", Value: findings})))
}

// maskVariables returns the effects and the JSON of the plan. Variables may hold secrets, and the server cannot
// distinguish their values from others, so it hides those values unless showVariables is true.
func (p *Plan) maskVariables(showVariables bool) ([]adminapi.Effect, json.RawMessage, error) {
	// A template is a field whose value in the file has a variable, such as {env.X}.
	templates := map[resource.Key][]resource.Template{}
	for _, r := range p.Files.Resources {
		if r.Templates != nil {
			templates[r.Key()] = r.Templates
		}
	}
	if showVariables || len(templates) == 0 {
		return p.Effects.PerOperation, p.Effects.JSON, nil
	}

	effects := slices.Clone(p.Effects.PerOperation)
	for i, e := range effects {
		key, _ := e.ResourceKey()
		for _, t := range templates[key] {
			effects[i].Fields = t.MaskVariableValues(effects[i].Fields)
		}
	}

	data, err := withResults(p.Effects.JSON, effects)
	return effects, data, err
}

// withResults returns the JSON of a plan with effects as its member "results".
func withResults(data json.RawMessage, effects []adminapi.Effect) (json.RawMessage, error) {
	members, err := display.ParseObject(data)
	if err != nil {
		return nil, err
	}

	for i, m := range members {
		if m.Name != "results" {
			continue
		}
		if members[i].Value, err = resource.MarshalUnescaped(effects); err != nil {
			return nil, err
		}
	}
	return display.ObjectOf(members), nil
}

// Show prints a plan as a list of changes with a summary, or as data if -o selects a format for programs.
func Show(s *session.Session, cmd *cobra.Command, p *Plan) error {
	defer printReadTokenLimits(s, cmd, p)
	defer printNotes(s, p)
	effects, data, err := p.maskVariables(s.Flags.ShowVariables)
	if err != nil {
		return err
	}
	if s.WantsMachineOutput(cmd) {
		return Print(s, data)
	}

	countByAction := map[string]int{}
	for _, e := range effects {
		countByAction[e.Action]++
		if e.Action == adminapi.Created { // every new resource gets the project of the files
			isProject := func(d resource.Difference) bool { return d.Field == "project" }
			e.Fields = slices.DeleteFunc(slices.Clone(e.Fields), isProject)
		}
		ShowChange(s, e.Action, e.Kind, e.Key, e.Fields)
	}

	if !p.HasChanges() {
		_, err := fmt.Fprintf(s.Stdout, "nothing to change; %s\n", FormatUnchangedCount(s, len(p.Ops), "listed"))
		return err
	}
	_, err = fmt.Fprintf(s.Stdout, "%d to create, %d to change, %d to delete; %s\n",
		countByAction[adminapi.Created], countByAction[adminapi.Changed], countByAction[adminapi.Deleted],
		FormatUnchangedCount(s, countByAction[adminapi.Unchanged], "listed"))
	return err
}

// printNotes prints the notes of all effects. Several can have the same one.
func printNotes(s *session.Session, p *Plan) {
	isPrinted := map[string]bool{}
	for _, e := range p.Effects.PerOperation {
		for _, note := range e.Notes {
			if !isPrinted[note] {
				fmt.Fprintf(s.Stderr, "note: %s\n", display.SafeLine(note))
			}
			isPrinted[note] = true
		}
	}
}

// ErrReadOnly stops an apply even if its plan shows no difference, since secret values were not compared.
var ErrReadOnly = errors.New(
	"applying needs the role write, and the token has the role read; it can use diff or --dry-run",
)

// printReadTokenLimits says what the server has left out of a plan because the token has only the role read: comparing
// secret values, and compiling changed code.
func printReadTokenLimits(s *session.Session, cmd *cobra.Command, p *Plan) {
	var uncompared, uncompiled []string
	for _, e := range p.Effects.PerOperation {
		if len(e.Uncompared) > 0 {
			uncompared = append(uncompared, FormatName(e.Kind, e.Key))
		}
		if e.Uncompiled {
			uncompiled = append(uncompiled, FormatName(e.Kind, e.Key))
		}
	}

	if len(uncompared) > 0 {
		fmt.Fprintf(
			s.NotesWriter(cmd),
			"secret values were not compared, because the token has the role read: %s\n",
			display.JoinFirstFew(uncompared),
		)
	}
	if len(uncompiled) > 0 {
		fmt.Fprintf(
			s.NotesWriter(cmd),
			"changed code was not compiled, because the token has the role read; use caddy dgate check: %s\n",
			display.JoinFirstFew(uncompiled),
		)
	}
}

// ShowChange prints the action on a resource, and below it the fields that change.
func ShowChange(s *session.Session, action, kind string, key map[string]string, fields []resource.Difference) {
	sign, shown := SignByAction[action]
	if !shown {
		return
	}

	fmt.Fprintf(s.Stdout, "%s %s\n", sign, FormatName(kind, key))
	for _, d := range fields {
		text := describeDifference(kind, d, s.Flags.ShowValues)
		// On a terminal, show the zero time as "(none)", and explain the tag "default", which the user never set.
		if s.StdoutIsTerminal {
			text = strings.ReplaceAll(text, "0001-01-01T00:00:00Z", "(none)")
			isDefaultNamespace := kind == "namespace" && key["name"] == resource.DefaultNamespace
			if isDefaultNamespace && d.Field == "tags" && string(d.Old) == `["default"]` {
				text += "  # DGate added this tag at its first start"
			}
		}
		fmt.Fprintf(s.Stdout, "    %s\n", text)

		// Lines is a unified diff, for a field that holds a file.
		for line := range strings.Lines(d.Lines) {
			expanded := strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "    ")
			fmt.Fprintf(s.Stdout, "        %s\n", display.SafeLine(expanded))
		}
	}
}

// FormatName formats the name of a resource in a response, whose kind may be one that only the server knows.
func FormatName(kindName string, key map[string]string) string {
	kind, ok := resource.KindByName(kindName)
	if !ok {
		return display.SafeLine(kindName + " " + key["namespace"] + "/" + key["name"])
	}

	var values []string
	for _, field := range kind.KeyFields() {
		values = append(values, key[field])
	}
	return display.SafeLine(kind.KeyOf(values...).String())
}

// FormatUnchangedCount formats the number of resources that a plan does not change. source completes "are as", such as
// "listed".
func FormatUnchangedCount(s *session.Session, n int, source string) string {
	switch {
	case s.StdoutIsTerminal:
		return fmt.Sprintf("%d unchanged", n)
	case n == 1:
		return "1 resource is as " + source
	}
	return fmt.Sprintf("%d resources are as %s", n, source)
}

// describeDifference formats the change of a field on one line. Unless showWhole is set, it shortens long values. It
// returns only the field's name if the change cannot be shown on that line.
func describeDifference(kindName string, d resource.Difference, showWhole bool) string {
	name := display.SafeLine(d.Field)
	switch {
	case d.Lines != "": // the field holds a file, whose diff the caller prints
		return name
	case len(d.Old) == 0 && len(d.New) == 0: // it is large, or could be secret
		return name + ": (not shown)"
	}

	var field *resource.Field
	if kind, ok := resource.KindByName(kindName); ok {
		field, _ = kind.FieldByName(d.Field)
	}
	format := func(data []byte) string {
		text := cmp.Or(display.FormatCell(field, data), "(none)")
		if showWhole {
			return text
		}
		return display.ShortenCell(text)
	}

	// A resource that is created or deleted has only one value.
	if len(d.Old) == 0 {
		return name + ": " + format(d.New)
	}
	if len(d.New) == 0 {
		return name + ": " + format(d.Old)
	}

	before := format(d.Old)
	after := format(d.New)
	if before == after {
		if !showWhole { // the difference is in the part that was cut off
			return name
		}

		// Only the type or a masked part differs, so show the JSON.
		before = display.SafeLine(string(d.Old))
		after = display.SafeLine(string(d.New))
	}
	return name + ": " + before + " → " + after
}

// PrintApplied prints the history's index of each batch that changed something.
func PrintApplied(s *session.Session, cmd *cobra.Command, indexes []uint64) error {
	for _, index := range indexes {
		if _, err := fmt.Fprintf(s.NotesWriter(cmd), "applied, at index %d\n", index); err != nil {
			return err
		}
	}
	if len(indexes) > 1 {
		fmt.Fprintf(s.Stderr, "these are %d transactions: to undo all, revert each, the last one first\n", len(indexes))
	}
	return nil
}
