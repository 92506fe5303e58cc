package cli

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// suggestCommand returns an error that names the command which args probably mean, or nil if it knows of none.
func suggestCommand(root *cobra.Command, args []string) error {
	_ = root.ParseFlags(args) // the words before an unknown flag are enough
	words := root.Flags().Args()
	if len(words) == 0 {
		return nil
	}

	meant, ok := session.CommandSynonyms[words[0]]
	if !ok {
		return suggestKindBeforeVerb(root, words)
	}
	if slices.Contains(caddyOnlyNames, meant) {
		meant = "caddy dgate " + meant
	}
	return session.Exit(session.ExitFailure, session.UnknownCommandMessage(root, words[0], meant))
}

// suggestKindBeforeVerb returns an error that suggests the right order if words have the verb before the kind, as in
// "get routes". Otherwise it returns nil.
func suggestKindBeforeVerb(root *cobra.Command, words []string) error {
	if len(words) < 2 {
		return nil
	}

	kind, ok := resource.KindByName(words[1])
	verbName := cmp.Or(session.Synonyms[words[0]], words[0])
	hasName := func(v verb) bool { return v.name == verbName || slices.Contains(v.aliases, verbName) }
	if !ok || !slices.ContainsFunc(verbs, hasName) {
		return nil
	}
	if verbName == getVerb && len(words) == 2 { // "get routes" names no resource
		verbName = "list"
	}
	return session.Exit(session.ExitFailure, session.UnknownCommandMessage(root, words[0], kind.Name+" "+verbName))
}

// warnIfFollowFlagMeantFile warns if -f, which is --follow for these commands, seems to be meant for a resource file.
// It cannot be an error, because a.yaml is a valid name of a resource.
func (s *commands) warnIfFollowFlagMeantFile(cmd *cobra.Command, args []string) {
	isFile := func(arg string) bool {
		return arg == "-" ||
			(!strings.Contains(arg, "=") && slices.Contains([]string{".", ".yaml", ".yml", ".json"}, filepath.Ext(arg)))
	}

	if i := slices.IndexFunc(args, isFile); i >= 0 && cmd.Flags().Changed("follow") {
		advice := "to apply a resource file, run %s apply -f %s"
		if cmd.Name() == "delete" {
			advice = "delete resources by name, or remove them from the file and review %s diff --prune -f %s"
		}
		s.Warn(lint.IneffectiveFlag.New("-f means --follow here; "+advice, s.ProgramName, display.SafeLine(args[i])))
	}
}
