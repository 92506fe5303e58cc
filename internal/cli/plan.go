package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// signs are how a plan shows what becomes of a resource. What does not change is only counted.
var signs = map[string]string{adminapi.Created: "+", adminapi.Changed: "~", adminapi.Deleted: "-"}

func (s *session) showValuesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(
		&s.flags.showValues, "show-values", false,
		"show all changed values in full, except what may be a credential; the default on a terminal",
	)
}

// printPlan prints the JSON of a plan in the output format, with the warnings so far as its findings.
func (s *session) printPlan(data json.RawMessage) error {
	if len(s.warnings) == 0 {
		return s.printData(data)
	}
	members, err := membersOf(data)
	if err != nil {
		return err
	}
	findings, err := resource.PlainJSON(s.warnings)
	if err != nil {
		return err
	}
	return s.printData(objectOf(append(members, member{"findings", findings})))
}

// masked returns the effects and the JSON of the plan without the values of variables, which the server cannot tell
// from other values.
func (p *plan) masked() ([]adminapi.Effect, json.RawMessage, error) {
	templates := map[resource.Key][]resource.Template{}
	for _, r := range p.files.Resources {
		if r.Templates != nil {
			templates[r.Key()] = r.Templates
		}
	}
	if len(templates) == 0 {
		return p.effects.Each, p.effects.JSON, nil
	}
	effects := slices.Clone(p.effects.Each)
	for i, e := range effects {
		key, _ := e.Target()
		for _, t := range templates[key] {
			effects[i].Fields = t.Mask(effects[i].Fields)
		}
	}
	members, err := membersOf(p.effects.JSON)
	for i, m := range members {
		if m.name == "results" {
			members[i].value, err = resource.PlainJSON(effects)
		}
	}
	return effects, objectOf(members), err
}

// showPlan prints a plan for people, or as -o asks for.
func (s *session) showPlan(cmd *cobra.Command, p *plan) error {
	defer s.showUnchecked(cmd, p)
	effects, data, err := p.masked()
	if err != nil {
		return err
	}
	if s.forPrograms(cmd) {
		return s.printPlan(data)
	}
	count := map[string]int{}
	for _, e := range effects {
		count[e.Action]++
		if e.Action == adminapi.Created { // they all have the project of the files
			isProject := func(d resource.Difference) bool { return d.Field == "project" }
			e.Fields = slices.DeleteFunc(slices.Clone(e.Fields), isProject)
		}
		s.showChange(e.Action, e.Kind, e.Key, e.Fields)
	}
	if !p.differs() {
		_, err := fmt.Fprintf(s.stdout, "nothing to change; %s\n", s.unchanged(len(p.ops), "listed"))
		return err
	}
	_, err = fmt.Fprintf(s.stdout, "%d to create, %d to change, %d to delete; %s\n",
		count[adminapi.Created], count[adminapi.Changed], count[adminapi.Deleted],
		s.unchanged(count[adminapi.Unchanged], "listed"))
	return err
}

// errReadOnly stops an apply even if its plan shows no difference, since secret values were not compared.
var errReadOnly = errors.New(
	"applying needs the role write, and the token has the role read; it can use diff or --dry-run",
)

// showUnchecked says what the plan of a read token has left out.
func (s *session) showUnchecked(cmd *cobra.Command, p *plan) {
	var uncompared, uncompiled []string
	for _, e := range p.effects.Each {
		if len(e.Uncompared) > 0 {
			uncompared = append(uncompared, nameOf(e.Kind, e.Key))
		}
		if e.Uncompiled {
			uncompiled = append(uncompiled, nameOf(e.Kind, e.Key))
		}
	}
	if len(uncompared) > 0 {
		fmt.Fprintf(
			s.notes(cmd),
			"secret values were not compared, because the token has the role read: %s\n",
			firstFew(uncompared),
		)
	}
	if len(uncompiled) > 0 {
		fmt.Fprintf(
			s.notes(cmd),
			"changed code was not compiled, because the token has the role read; use caddy dgate check: %s\n",
			firstFew(uncompiled),
		)
	}
}

// firstFew joins some names and counts the rest.
func firstFew(names []string) string {
	const shown = 5
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// forPrograms tells whether -o asks for something else than what people read.
func (s *session) forPrograms(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("output") && s.flags.output != formatTable
}

// showChange prints what becomes of a resource, and below it the fields that change.
func (s *session) showChange(action, kind string, key map[string]string, fields []resource.Difference) {
	sign, shown := signs[action]
	if !shown {
		return
	}
	fmt.Fprintf(s.stdout, "%s %s\n", sign, nameOf(kind, key))
	for _, d := range fields {
		text := describe(kind, d, s.flags.showValues)
		if s.terminal {
			text = strings.ReplaceAll(text, "0001-01-01T00:00:00Z", "(none)")
			isDefaultNamespace := kind == "namespace" && key["name"] == resource.DefaultNamespace
			if isDefaultNamespace && d.Field == "tags" && string(d.Old) == `["default"]` {
				text += "  # DGate added this tag at its first start"
			}
		}
		fmt.Fprintf(s.stdout, "    %s\n", text)
		for line := range strings.Lines(d.Lines) {
			fmt.Fprintf(
				s.stdout, "        %s\n", oneLine(strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "    ")),
			)
		}
	}
}

// nameOf names a resource that an answer has, which may be of a kind that only the server knows.
func nameOf(name string, key map[string]string) string {
	kind, ok := resource.ByName(name)
	if !ok {
		return oneLine(name + " " + key["namespace"] + "/" + key["name"])
	}
	var values []string
	for _, field := range kind.KeyFields() {
		values = append(values, key[field])
	}
	return oneLine(kind.KeyOf(values...).String())
}

// unchanged formats the number of resources that a plan does not change.
func (s *session) unchanged(n int, as string) string {
	switch {
	case s.terminal:
		return fmt.Sprintf("%d unchanged", n)
	case n == 1:
		return "1 resource is as " + as
	}
	return fmt.Sprintf("%d resources are as %s", n, as)
}

// describe is a difference on one line. Unless whole is set, it shortens long values.
func describe(kindName string, d resource.Difference, whole bool) string {
	name := oneLine(d.Field)
	switch {
	case d.Lines != "":
		return name
	case len(d.Old) == 0 && len(d.New) == 0: // it is large, or could be secret
		return name + ": (not shown)"
	}
	var field *resource.Field
	if kind, ok := resource.ByName(kindName); ok {
		field, _ = kind.FieldByName(d.Field)
	}
	value := func(data []byte) string {
		text := cmp.Or(cell(field, data), "(none)")
		if whole {
			return text
		}
		return shorten(text)
	}
	if len(d.Old) == 0 || len(d.New) == 0 { // of a resource that there was not before, or is not any more
		return name + ": " + value(append(d.Old, d.New...))
	}
	before, after := value(d.Old), value(d.New)
	if before == after && whole { // the type changes, or what is masked
		before, after = oneLine(string(d.Old)), oneLine(string(d.New))
	} else if before == after { // what changes is further back in a long value
		return name
	}
	return name + ": " + before + " → " + after
}

// notes is where remarks go that are not what -o asks for.
func (s *session) notes(cmd *cobra.Command) io.Writer {
	if s.forPrograms(cmd) {
		return s.stderr
	}
	return s.stdout
}
