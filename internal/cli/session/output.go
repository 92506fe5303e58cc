package session

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// CheckOutputFormat rejects an output format that a command does not support, before the command does anything. kind is
// nil unless the command shows one resource.
func (s *Session) CheckOutputFormat(kind *resource.Kind) error {
	if s.Flags.Output == FormatValue {
		return fmt.Errorf("output %s is for key create and token create, when they generate the value", FormatValue)
	}
	if s.Flags.Output != FormatSource || (kind != nil && display.SourceField(kind) != nil) {
		return nil
	}

	var kinds []string
	for _, k := range resource.AllKinds {
		if display.SourceField(k) != nil {
			kinds = append(kinds, k.Name+" get")
		}
	}
	return fmt.Errorf("output %s is for %s", FormatSource, strings.Join(kinds, ", "))
}

// PrintClosingBlankLine writes the empty line that follows the output of a successful command, except after source code
// or a bare value.
func (s *Session) PrintClosingBlankLine() error {
	if s.Flags.Output == FormatSource || s.Flags.Output == FormatValue {
		return nil
	}
	_, err := fmt.Fprintln(s.Stdout)
	return err
}

// Print writes data in the format of -o. kind is the kind of the resources in data, or nil for other JSON.
func (s *Session) Print(kind *resource.Kind, data json.RawMessage) error {
	out, err := s.render(kind, data)
	if err != nil {
		return fmt.Errorf("print response: %w", err)
	}
	_, err = s.Stdout.Write(out)
	return err
}

// render returns what [Session.Print] writes. On a terminal, YAML and tables show resources in a more readable form.
func (s *Session) render(kind *resource.Kind, data json.RawMessage) ([]byte, error) {
	forPeople := s.StdoutIsTerminal && kind != nil
	switch s.Flags.Output {
	case FormatYAML:
		if forPeople {
			data = display.WithDurationUnits(kind, data)
		}
		return display.YAML(data)
	case FormatTable:
		if forPeople {
			var err error
			if data, err = display.SimplifyForTable(kind, data); err != nil {
				return nil, err
			}
		}
		return display.Table(kind, data)
	case FormatSource:
		return display.Source(kind, data)
	default:
		return display.JSON(data)
	}
}

// PrintData prints data that is not a resource.
func (s *Session) PrintData(data json.RawMessage) error { return s.Print(nil, data) }

// PrintValue prints the JSON encoding of a value in the output format.
func (s *Session) PrintValue(value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.PrintData(data)
}

// ThenEndOutput returns a function that calls show and then [Session.PrintClosingBlankLine], for the last thing that a
// command prints.
func (s *Session) ThenEndOutput(show func(json.RawMessage) error) func(json.RawMessage) error {
	return func(data json.RawMessage) error {
		if err := show(data); err != nil {
			return err
		}
		return s.PrintClosingBlankLine()
	}
}

// PrintList prints lines under a title, unless there are none.
func (s *Session) PrintList(title string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(s.Stdout, "\n%s:\n", title)
	}
	for _, text := range lines {
		fmt.Fprintln(s.Stdout, "  -", display.SafeLine(text))
	}
}

// WantsMachineOutput reports whether -o explicitly selects a format other than table.
func (s *Session) WantsMachineOutput(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("output") && s.Flags.Output != FormatTable
}

// NotesWriter returns the writer for remarks, which must not mix with output for programs.
func (s *Session) NotesWriter(cmd *cobra.Command) io.Writer {
	if s.WantsMachineOutput(cmd) {
		return s.Stderr
	}
	return s.Stdout
}

// SetDefaultOutput sets s.StdoutIsTerminal, and on a terminal makes tables the default of lists and status reports.
// Output to a pipe does not change.
func (s *Session) SetDefaultOutput(cmd *cobra.Command) {
	s.StdoutIsTerminal = IsTerminal(s.Stdout)
	if s.StdoutIsTerminal && !cmd.Flags().Changed("output") &&
		slices.Contains([]string{"list", "status", "members", "health", "usage"}, cmd.Name()) {
		s.Flags.Output = FormatTable
	}
}
