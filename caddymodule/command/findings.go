package command

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/codeframe"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// finding is an error or a warning.
type finding struct {
	// Level is error or warning.
	Level string `json:"level"`
	// File, Line and Column give the 1-based position. They are omitted if unknown.
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"`
	Column  int    `json:"column,omitempty"`
	Message string `json:"message"`
	// Rule, Resource and Field are those of a warning. Errors have none.
	Rule     lint.Rule     `json:"rule,omitempty"`
	Resource lint.Resource `json:"resource,omitzero"`
	Field    string        `json:"field,omitempty"`
}

// findingsOf returns the warnings and then the individual errors in err, each group sorted by position.
func findingsOf(resources manifest.Resources, warnings lint.Findings, err error) []finding {
	findings := []finding{}
	places := resources.Places()
	for _, w := range warnings {
		f := finding{Level: "warning", Message: w.Message, Rule: w.Rule, Resource: w.Resource, Field: w.Field}
		f.File, f.Line, f.Column = places.OfFinding(w)
		findings = append(findings, f)
	}
	sortByPosition(findings)
	if err == nil {
		return findings
	}
	return append(findings, errorFindings(err, places)...)
}

// errorFindings returns the individual errors in err, sorted by position.
func errorFindings(err error, places manifest.Places) []finding {
	var findings []finding
	for _, cause := range manifest.SplitErrors(err) {
		f := errorAtCodePosition(cause.Error(), places)
		// A position in module code, which has a column, is more precise than that in the resource file.
		if fileErr, ok := errors.AsType[*manifest.Error](cause); ok && f.Column == 0 {
			f.File = fileErr.File
			f.Line = fileErr.Line
			f.Message = fileErr.Err.Error()
		}
		findings = append(findings, f)
	}
	sortByPosition(findings)
	return findings
}

// asWarning returns the parts of a finding that --strict and --accept look at.
func (f finding) asWarning() lint.Finding { return lint.Finding{Rule: f.Rule, Resource: f.Resource} }

func sortByPosition(all []finding) {
	slices.SortStableFunc(all, func(a, b finding) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
	})
}

// errorAtCodePosition returns an error finding for text. If text names a position in the code of a module, the finding
// has that position.
func errorAtCodePosition(text string, places manifest.Places) finding {
	f := finding{Level: "error", Message: text}
	f.File, f.Line, f.Column = places.InCode(text)
	return f
}

// positionPrefix returns the "file:line: " prefix for a finding in a resource file. It returns "" if the file is
// unknown, or if the finding is in module code, where positions have a column.
func (f finding) positionPrefix() string {
	if f.File == "" || f.Column > 0 {
		return ""
	}
	if f.Line == 0 {
		return f.File + ": "
	}
	return fmt.Sprintf("%s:%d: ", f.File, f.Line)
}

var findingColors = map[string]string{"error": codeframe.Red, "warning": codeframe.Yellow}

// maxExcerpts limits how many findings get a source excerpt. Each excerpt reads a whole file, which can be large.
const maxExcerpts = 50

// writeFindings prints all findings, but only the last maxExcerpts get a source excerpt. Errors come after warnings
// in the list, so warnings lose their excerpts first.
func writeFindings(out io.Writer, style codeframe.Style, all []finding) {
	for i, f := range all {
		if i < len(all)-maxExcerpts {
			f.writeMessage(out, style)
		} else {
			f.writeWithExcerpt(out, style)
		}
	}
}

func (f finding) writeMessage(out io.Writer, style codeframe.Style) {
	text := lint.Finding{Rule: f.Rule, Message: f.positionPrefix() + f.Message}
	fmt.Fprintln(out, style.Paint(findingColors[f.Level], f.Level+": ")+text.String())
}

// writeWithExcerpt prints a finding with an excerpt of its source. It omits the excerpt of a resource file that may
// hold secrets.
func (f finding) writeWithExcerpt(out io.Writer, style codeframe.Style) {
	f.writeMessage(out, style)

	data, err := os.ReadFile(f.File)
	if f.Line == 0 || err != nil {
		return // there is nothing to show
	}
	if f.Column == 0 && mayHoldSecrets(data) { // only a position in module code has a column
		return
	}

	if f.Column > 0 {
		fmt.Fprintln(out, style.Paint(
			codeframe.Gray, fmt.Sprintf("  at %s:%d:%d", filepath.ToSlash(f.File), f.Line, f.Column),
		))
	}
	style.WriteExcerpt(out, data, f.Line, f.Column)
	fmt.Fprintln(out)
}

// mayHoldSecrets reports whether a resource file appears to define resources that have secret fields, in which case
// no excerpt of it may be printed. It matches text instead of parsing, because the file may be invalid.
func mayHoldSecrets(file []byte) bool {
	file = bytes.ReplaceAll(file, []byte{0}, nil) // drop the zero bytes of UTF-16 and UTF-32
	return slices.ContainsFunc(resource.AllKinds, func(k *resource.Kind) bool {
		// Match the kind's name as a key whose value is a list or an object. A key with a string value, such as
		// `secret: name`, is only an option.
		keyPattern := `(?i)\b(` + strings.Join(append([]string{k.Name, k.Plural}, k.Aliases...), "|") +
			`)["']?\s*:[ \t]*[\r\n\[{#&*!-]`
		return slices.ContainsFunc(k.Fields, func(f resource.Field) bool { return f.Secret }) &&
			regexp.MustCompile(keyPattern).Match(file)
	})
}

// warningPrinter returns a function that prints warnings that have no place in a resource file.
func warningPrinter(cmd *cobra.Command) func(lint.Findings) {
	return func(found lint.Findings) {
		for _, f := range found {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning:", f)
		}
	}
}
