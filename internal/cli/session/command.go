package session

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// exitUnknownSubcommand is the exit code for an unknown subcommand.
const exitUnknownSubcommand = 3

// The groups of commands in help.
const (
	GroupResources = "resources"
	GroupFiles     = "files"
	GroupHistory   = "history"
	GroupNode      = "node"
)

// SafeDefaultsExample returns the lines that precede an example which creates a route. Without the safe defaults, that
// route would block the user's first resource file, whose edition must not change routes that the file does not own.
func SafeDefaultsExample(program string) string {
	return "  # On a new gateway, first turn on the safe defaults.\n  " + program + " namespace set default --safe-defaults"
}

// HelpCommand returns the subcommand "help [command…]" for parent.
func HelpCommand(parent *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use: "help [command]", Aliases: []string{"h"}, Short: "Show help for a command",
		RunE: func(_ *cobra.Command, args []string) error {
			target, rest, err := parent.Find(args)
			if err != nil || len(rest) > 0 {
				// Name the first argument that is not a command, which is where rest begins. If rest is empty, name the
				// last argument.
				return UnknownSubcommandError(target, args[len(args)-max(1, len(rest))])
			}
			target.InitDefaultHelpFlag() // cobra adds it only to the command that it runs
			return target.Help()
		},
	}
}

// NewRequestCommand returns a command that sends a request without a body, and prints the response.
func (s *Session) NewRequestCommand(use, short, method string, path ...string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs, Example: "  " + s.ProgramName + " " + strings.Join(path, " "),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.CallAndShow(cmd, adminclient.Call{Method: method, Path: path}, s.ThenEndOutput(s.PrintData))
		},
	}
}

// ArgCount accepts from least to most positional arguments, and fails with usage otherwise.
func ArgCount(least, most int, usage string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return errors.New(usage)
		}
		return nil
	}
}

// ShowHelpOrRejectSubcommand runs a command that only has subcommands: it shows help, or rejects an unknown subcommand.
func ShowHelpOrRejectSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return UnknownSubcommandError(cmd, args[0])
	}
	return cmd.Help()
}

// Synonyms maps the verbs of other tools to ours.
var Synonyms = map[string]string{
	"describe": "get", "show": "get", "edit": "set", "update": "set", "patch": "set", "add": "create",
	"remove": "delete",
}

// CommandSynonyms maps the top-level commands of other tools, such as decK, kubectl and wrangler, to ours.
var CommandSynonyms = map[string]string{
	"log": "tail", "logs": "tail",
	"undo": "revert",
	"sync": "apply", "push": "apply",
	"publish":  "deploy",
	"plan":     "diff",
	"dump":     "export",
	"convert":  "import",
	"validate": "check", "lint": "check",
	"plugin": "policy", "plugins": "policy", "middleware": "policy",
	"upstream": "service", "upstreams": "service",
	"workspace": "namespace", "workspaces": "namespace",
	"ping": "status", "health": "status",
	"metrics":   "stats",
	"dashboard": "console", "ui": "console",
	"rollout": "candidate", "canary": "candidate",
}

// UnknownSubcommandError returns the error for an unknown subcommand of parent.
func UnknownSubcommandError(parent *cobra.Command, word string) error {
	var names []string
	for _, cmd := range parent.Commands() {
		names = append(names, cmd.Name())
	}

	suggestion := cmp.Or(Synonyms[word], CommandSynonyms[word])
	if !slices.Contains(names, suggestion) {
		suggestion = resource.ClosestMatch(word, names)
	}

	if !IsTerminal(parent.ErrOrStderr()) { // scripts get the message of the original DGate's CLI
		return Exit(exitUnknownSubcommand, withSuggestion("No help topic for '"+word+"'", suggestion))
	}
	return Exit(exitUnknownSubcommand, UnknownCommandMessage(parent, word, suggestion))
}

// UnknownCommandMessage returns the message for a word that is no subcommand of parent. The suggestion may be empty.
func UnknownCommandMessage(parent *cobra.Command, word, suggestion string) string {
	return withSuggestion(fmt.Sprintf("unknown command %q for %q", word, parent.CommandPath()), suggestion)
}

func withSuggestion(text, suggestion string) string {
	if suggestion != "" {
		text += "; did you mean " + suggestion + "?"
	}
	return text
}
