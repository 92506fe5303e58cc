package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func (s *commands) addCreateFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&s.yes, "yes", "y", false, "replace an existing one without asking, even a consumer's fields")
	cmd.Flags().BoolVar(&s.ifAbsent, "if-absent", false, "leave an existing one as it is, and succeed")
}

func (s *commands) addSafeDefaultsFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(
		&s.safeDefaults, "safe-defaults", false,
		"set denyByDefault, preserveHost and errors=json; key=value overrides them",
	)
}

// runCreate stores a resource and prints it. On a terminal, it asks before it replaces an existing one.
func runCreate(ctx context.Context, s *commands, client *adminclient.Client, in *input) error {
	if s.ifAbsent {
		return createIfAbsent(ctx, s, client, in)
	}

	// Other kinds need it only for the prompt and the note.
	existing, err := client.WithoutTracing().Get(ctx, in.key())
	guardsFields := in.kind.Name == "consumer" && !s.yes
	if guardsFields && err != nil && resource.CodeOf(err) != resource.NotFound {
		return err
	}

	// A script inherits the standard input of its terminal, so redirected output also rules out a prompt.
	interactive := s.StdoutIsTerminal && session.IsTerminal(s.Stdin) && session.IsTerminal(s.Stderr)
	if existing != nil && interactive && !s.yes {
		fmt.Fprintf(
			s.Stderr, "%s already exists: create replaces all its fields, and set only those that you give\n",
			display.SafeLine(in.key().String()),
		)
		if err := s.Confirm(s.yes); err != nil {
			return err
		}
	}

	var cond adminclient.Condition
	if guardsFields && !interactive {
		if err := in.checkClearsNothing(existing); err != nil {
			return err
		}
		cond.Version = gjson.GetBytes(existing, "version").Uint() // the check holds only for this version
	}

	// nil stands for the fields of the replaced resource, so a document does not keep its earlier expiry time.
	written, err := in.put(ctx, client, in.body(), nil, cond)
	if err != nil {
		return in.withFileHint(err)
	}

	if note := describeReplacement(in.kind, in.key(), existing, written.Object); note != "" {
		fmt.Fprintln(s.Stderr, note)
	}
	s.Warn(written.Warnings...)
	if interactive && in.kind.Name == "namespace" && in.fieldValues["denyByDefault"] == nil {
		fmt.Fprintln(
			s.Stderr, "note: its routes are public unless they have a guard; "+
				"for the settings of a new project, repeat the command with --safe-defaults",
		)
	}

	return s.Print(in.kind, in.createOutput(s.StdoutIsTerminal))
}

// checkClearsNothing returns an error if the input omits a field that a stored consumer has. existing is its JSON, or
// nil. The server keeps a suspension by itself.
func (in *input) checkClearsNothing(existing json.RawMessage) error {
	var cleared []string
	for _, f := range in.kind.Fields {
		isKept := f.Name == "suspended" || slices.Contains(in.kind.KeyFields(), f.Name)
		if !isKept && in.fieldValues[f.Name] == nil && gjson.GetBytes(existing, f.Name).Exists() {
			cleared = append(cleared, f.Name)
		}
	}
	if len(cleared) == 0 {
		return nil
	}

	return fmt.Errorf(
		"%s already exists, and create would clear its %s; change it with consumer set, "+
			"leave it as it is with --if-absent, or replace it with --yes",
		display.SafeLine(in.key().String()), strings.Join(cleared, ", "),
	)
}

// createIfAbsent creates a resource, or prints the one that exists. The server decides, so there is no race.
func createIfAbsent(ctx context.Context, s *commands, client *adminclient.Client, in *input) error {
	written, err := in.put(ctx, client, in.body(), nil, adminclient.Condition{MustBeAbsent: true})
	if s.reportIfAlreadyExists(in, err) {
		stored, err := client.Get(ctx, in.key())
		if err != nil {
			return err
		}
		return s.Print(in.kind, withoutSource(in.kind, stored))
	}
	if err != nil {
		return in.withFileHint(err)
	}

	s.Warn(written.Warnings...)
	return s.Print(in.kind, in.createOutput(s.StdoutIsTerminal))
}

// reportIfAlreadyExists reports whether err only means that --if-absent has left an existing resource alone. If so, it
// also tells the user. err may be nil.
func (s *commands) reportIfAlreadyExists(in *input, err error) bool {
	if !s.ifAbsent || err == nil || resource.CodeOf(err) != resource.PreconditionFailed {
		return false
	}
	fmt.Fprintf(s.Stderr, "%s already exists, and was not changed\n", display.SafeLine(in.key().String()))
	return true
}

// addSafeDefaults fills in the values of --safe-defaults for each field of a namespace that the user has not set.
func (in *input) addSafeDefaults() error {
	data, err := resource.MarshalUnescaped(resource.SafeNamespace(in.key().Name))
	if err != nil {
		return err
	}

	var values map[string]json.RawMessage
	if err := json.Unmarshal(data, &values); err != nil {
		return err
	}

	maps.Copy(values, in.fieldValues)
	in.fieldValues = values
	return nil
}
