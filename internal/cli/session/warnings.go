package session

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// AddWarningFlags adds --strict and --accept to a command. strictUsage is the help text of --strict.
func AddWarningFlags(cmd *cobra.Command, options *lint.Options, strictUsage string) {
	cmd.Flags().BoolVar(&options.Strict, "strict", options.Strict, strictUsage)
	cmd.Flags().Var(
		&acceptValue{options: options}, acceptFlag,
		"accept the warnings with this `name`, or with name:route/orders those about one resource; may be repeated",
	)
}

// AddStrictFlags adds --strict and --accept to a command that changes resources or plans a change.
func (s *Session) AddStrictFlags(cmd *cobra.Command) {
	AddWarningFlags(cmd, &s.Flags.WarningOptions, "fail on any warning before anything is stored")
}

// Warn prints warnings, except ignored ones and those of earlier calls: a change repeats the warnings of its plan.
func (s *Session) Warn(warnings ...lint.Finding) {
	s.WarnAt(warnings, func(f lint.Finding) lint.Finding { return f })
}

// WarnAt is like [Session.Warn]. locate adds a file position to a warning.
func (s *Session) WarnAt(warnings lint.Findings, locate func(lint.Finding) lint.Finding) {
	if s.printed == nil {
		s.printed = map[lint.Finding]bool{}
	}
	for _, f := range s.Flags.WarningOptions.WithoutAccepted(warnings) {
		if !s.printed[f] {
			s.printed[f] = true
			s.Warnings = append(s.Warnings, f)
			fmt.Fprintln(s.Stderr, "warning:", locate(f))
		}
	}
}

// FailIfStrictWarnings fails if --strict is set and a warning was printed. The server checks again when it stores a
// change.
func (s *Session) FailIfStrictWarnings() error {
	failing := s.Flags.WarningOptions.FailingFindings(s.Warnings)
	if len(failing) == 0 {
		return nil
	}

	first := failing[0]
	value := string(first.Rule)
	if first.Resource.Kind != "" {
		value += ":" + first.Resource.String()
	}
	return fmt.Errorf(
		"--strict: there are warnings; nothing was stored\n"+
			"fix them, or accept each that is intended, as with --accept %s",
		display.SafeLine(value),
	)
}

// WarnOfMissingNodes warns that a report lacks the data of nodes, if there are any.
func (s *Session) WarnOfMissingNodes(nodes []string) {
	if len(nodes) > 0 {
		// Unlike other warnings, this one is repeated, because each report of a stream may lack other nodes.
		fmt.Fprintln(s.Stderr, "warning:", lint.IncompleteReport.New(
			"no data from %s: unreachable, or of an older release", display.SafeLine(strings.Join(nodes, ", ")),
		))
	}
}
