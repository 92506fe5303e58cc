package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func (s *commands) createFlags(cmd *cobra.Command, kind *resource.Kind) {
	cmd.Flags().BoolVarP(&s.yes, "yes", "y", false, "on a terminal, replace an existing one without asking")
	if kind.Name == "namespace" {
		cmd.Flags().BoolVar(
			&s.safeDefaults, "safe-defaults", false,
			"set denyByDefault, strictGuards, strictPaths, preserveHost and errors=json; key=value overrides them",
		)
	}
}

func runCreate(ctx context.Context, s *commands, client *adminclient.Client, in *input) error {
	if s.safeDefaults {
		if err := in.addSafeDefaults(); err != nil {
			return err
		}
	}
	before, _ := client.Untraced().Get(ctx, in.key()) // if it cannot be read, there is nothing to tell
	// A script inherits the standard input of its terminal, so there is no prompt with redirected output either.
	interactive := s.Terminal && session.IsTerminal(s.Stdin) && session.IsTerminal(s.Stderr)
	if before != nil && interactive && !s.yes {
		fmt.Fprintf(
			s.Stderr, "%s already exists: create replaces all its fields, and set only those that you give\n",
			display.Line(in.key().String()),
		)
		if err := s.Confirm(false); err != nil {
			return err
		}
	}
	written, err := in.put(ctx, client, in.body(), nil, adminclient.Condition{})
	if err != nil {
		return in.withHint(err)
	}
	if note := replaced(in.kind, in.key(), before, written.Object); note != "" {
		fmt.Fprintln(s.Stderr, note)
	}
	s.Warn(written.Warnings...)
	if interactive && in.kind.Name == "namespace" && in.values["denyByDefault"] == nil {
		fmt.Fprintln(
			s.Stderr, "note: its routes are public unless they have a guard; "+
				"for the settings of a new project, repeat the command with --safe-defaults",
		)
	}
	return s.Print(in.kind, in.echo(s.Terminal))
}

// addSafeDefaults sets the fields of a namespace that were not given.
func (in *input) addSafeDefaults() error {
	data, err := resource.PlainJSON(resource.SafeNamespace(in.key().Name))
	if err != nil {
		return err
	}
	var values map[string]json.RawMessage
	if err := json.Unmarshal(data, &values); err != nil {
		return err
	}
	maps.Copy(values, in.values)
	in.values = values
	return nil
}
