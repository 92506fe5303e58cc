package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// usageSuffix returns the arguments that follow the verb in the usage line of its help.
func usageSuffix(kind *resource.Kind, allowed, required []string) string {
	nameField := kind.KeyFields()[len(kind.KeyFields())-1]
	if !slices.Contains(allowed, nameField) {
		return ""
	}
	if !slices.Contains(required, nameField) {
		return " [" + nameField + "] [key=value…]"
	}
	if len(allowed) > len(kind.KeyFields()) {
		return " <" + nameField + "> [key=value…]"
	}
	return " <" + nameField + ">"
}

// verbSummary returns the one-line description of a verb for a kind.
func verbSummary(kind *resource.Kind, v verb) string {
	if !v.onManyResources {
		return fmt.Sprintf(v.short, kind.Name)
	}

	text := fmt.Sprintf(v.short, kind.Plural)
	switch kind.Scope {
	case resource.InNamespace:
		text += " of a namespace"
	case resource.InCollection:
		text += " of a collection"
	}
	return text
}

// examplesOf returns the example arguments of a verb for a kind. If the kind has none for that verb, a verb for one
// resource gets the name from the first example of create.
func examplesOf(kind *resource.Kind, v verb) []string {
	lines := kind.Examples[v.name]
	switch {
	case len(lines) > 0:
		return lines
	case v.onManyResources:
		return []string{"-o table"}
	}

	name, _, _ := strings.Cut(kind.Examples["create"][0], " ")
	return []string{name}
}

// exampleText returns the examples of a verb as whole command lines, for its help.
func exampleText(program string, kind *resource.Kind, v verb) string {
	var lines []string
	if kind.Name == "route" && v.name == "create" {
		lines = append(lines, session.SafeDefaultsExample(program))
	}
	for _, line := range examplesOf(kind, v) {
		lines = append(lines, "  "+strings.Join([]string{program, kind.Name, v.name, line}, " "))
	}
	return strings.Join(lines, "\n")
}

// typeHelp says how values of a field type are written on a command line.
var typeHelp = map[string]string{
	"strings": "list", "int": "number", "ints": "numbers", "bool": "true/false", "duration": "duration", "time": "time",
	"bytes": "file", "json": "JSON",
}

// fieldHelp returns the table in a verb's help that lists its fields: name, type, whether required, and description.
func fieldHelp(kind *resource.Kind, fields func(*resource.Kind) (allowed, required []string)) string {
	allowed, required := fields(kind)
	if len(allowed) == 0 {
		return "It takes no fields."
	}

	var b strings.Builder
	b.WriteString("Fields:\n")
	const minWidth, tabWidth, padding, noFlags = 0, 0, 2, 0
	table := tabwriter.NewWriter(&b, minWidth, tabWidth, padding, ' ', noFlags)
	for _, f := range kind.Fields {
		if !slices.Contains(allowed, f.Name) {
			continue
		}

		typeName := cmp.Or(typeHelp[f.Type], f.Type)
		requirement := "optional"
		switch {
		case slices.Contains(required, f.Name):
			requirement = "required"
		case f.Default != "":
			requirement = "default: " + f.Default
		}
		_, _ = table.Write([]byte("  " + f.Name + "\t" + typeName + "\t" + requirement + "\t" + f.Help + "\n"))
	}

	_ = table.Flush() // writing to a strings.Builder cannot fail
	return strings.TrimRight(b.String(), "\n")
}
