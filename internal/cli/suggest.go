package cli

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// synonyms maps the verbs of other tools to ours.
var synonyms = map[string]string{
	"describe": "get", "show": "get", "edit": "set", "update": "set", "patch": "set", "add": "create",
	"remove": "delete",
}

// noTopic returns the error for an unknown subcommand of parent.
func noTopic(parent *cobra.Command, word string) error {
	var names []string
	for _, cmd := range parent.Commands() {
		names = append(names, cmd.Name())
	}
	near := synonyms[word]
	if !slices.Contains(names, near) {
		near = resource.Nearest(word, names)
	}
	if !isTerminal(parent.ErrOrStderr()) { // scripts may match the released message
		return exitError{exitNoTopic, withSuggestion("No help topic for '"+word+"'", near)}
	}
	return exitError{exitNoTopic, unknownCommand(parent, word, near)}
}

func unknownCommand(parent *cobra.Command, word, suggestion string) string {
	return withSuggestion(fmt.Sprintf("unknown command %q for %q", word, parent.CommandPath()), suggestion)
}

func withSuggestion(text, suggestion string) string {
	if suggestion != "" {
		text += "; did you mean " + suggestion + "?"
	}
	return text
}

// verbFirst returns an error if args have the verb before the kind, as in "get routes".
func verbFirst(root *cobra.Command, args []string) error {
	_ = root.ParseFlags(args) // the words before an unknown flag are enough
	words := root.Flags().Args()
	if len(words) < 2 {
		return nil
	}
	kind, ok := resource.ByName(words[1])
	name := cmp.Or(synonyms[words[0]], words[0])
	if !ok ||
		!slices.ContainsFunc(verbs, func(v verb) bool { return v.name == name || slices.Contains(v.aliases, name) }) {
		return nil
	}
	if name == showing && len(words) == 2 {
		name = "list"
	}
	return exitError{exitFailure, unknownCommand(root, words[0], kind.Name+" "+name)}
}

// warnAboutFile warns if -f seems to name a resource file. It cannot be an error, because a.yaml is a valid name.
func (s *session) warnAboutFile(cmd *cobra.Command, args []string) {
	isFile := func(arg string) bool {
		return arg == "-" ||
			!strings.Contains(arg, "=") && slices.Contains([]string{".", ".yaml", ".yml", ".json"}, filepath.Ext(arg))
	}
	if i := slices.IndexFunc(args, isFile); i >= 0 && cmd.Flags().Changed("follow") {
		advice := "to apply a resource file, run %s apply -f %s"
		if cmd.Name() == "delete" {
			advice = "delete resources by name, or remove them from the file and review %s diff --prune -f %s"
		}
		s.warn(lint.IneffectiveFlag.New("-f means --follow here; "+advice, s.program.Name, oneLine(args[i])))
	}
}
