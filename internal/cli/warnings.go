package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// FindingFlags adds --strict and --ignore to a command. strictUsage describes the first.
func FindingFlags(cmd *cobra.Command, options *lint.Options, strictUsage string) {
	cmd.Flags().VarPF((*strictValue)(&options.Strictness), "strict", "", strictUsage).NoOptDefVal = "true"
	cmd.Flags().Var(
		(*ignoreValue)(&options.Ignore), "ignore",
		"accept the warnings of a `rule`, or with rule:route/orders those about one resource; may be repeated",
	)
}

// strictValue is a boolean flag that also takes the value all.
type strictValue lint.Strictness

func (v *strictValue) Type() string   { return "bool" }
func (v *strictValue) String() string { return [...]string{"false", "true", "all"}[*v] }

func (v *strictValue) Set(text string) error {
	if on, err := strconv.ParseBool(text); err == nil {
		text = strconv.FormatBool(on)
	}
	strictness, err := lint.ParseStrictness(text)
	*v = strictValue(strictness)
	return err
}

// ignoreValue collects the values of --ignore.
type ignoreValue []string

func (v *ignoreValue) Type() string   { return "string" }
func (v *ignoreValue) String() string { return strings.Join(*v, " ") }

func (v *ignoreValue) Set(entry string) error {
	*v = append(*v, entry)
	return lint.CheckIgnore(entry)
}

// strictFlag adds --strict and --ignore to a command that changes resources or plans a change.
func (s *session) strictFlag(cmd *cobra.Command) {
	FindingFlags(
		cmd, &s.flags.findings,
		"with --strict=all, fail on any warning before anything is stored; alone, only on the rules of 0.4.0",
	)
}

// warn prints warnings, except ignored ones and those of earlier calls: a change repeats the warnings of its plan.
func (s *session) warn(warnings ...lint.Finding) {
	s.warnAt(warnings, func(f lint.Finding) lint.Finding { return f })
}

// warnAt is like warn. locate adds a file position to a warning.
func (s *session) warnAt(warnings lint.Findings, locate func(lint.Finding) lint.Finding) {
	if s.printed == nil {
		s.printed = map[lint.Finding]bool{}
	}
	for _, f := range s.flags.findings.Shown(warnings) {
		if !s.printed[f] {
			s.printed[f], s.warnings = true, append(s.warnings, f)
			fmt.Fprintln(s.stderr, "warning:", locate(f))
		}
	}
}

// checkStrict fails if --strict covers a warning that was printed. The server checks again when it stores a change.
func (s *session) checkStrict() error {
	failing := s.flags.findings.Failing(s.warnings)
	if len(failing) == 0 {
		return nil
	}
	const rejected = "--strict: there are warnings; nothing was stored"
	first := failing[0]
	if first.Rule == "" { // the server is too old to name rules
		return errors.New(rejected)
	}
	entry := string(first.Rule)
	if first.Resource.Kind != "" {
		entry += ":" + first.Resource.String()
	}
	return fmt.Errorf("%s\nfix them, or accept each that is intended, as with --ignore %s", rejected, oneLine(entry))
}
