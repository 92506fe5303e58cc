package compiler

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

// Kind classifies an [Error].
type Kind uint8

// The kinds of errors.
const (
	Syntax   Kind = iota + 1 // invalid or unsupported syntax
	Import                   // an unresolved import
	TooLarge                 // a size or nesting limit is exceeded
)

// Error is an error in a source. Line and Column start at 1, and are 0 if unknown.
type Error struct {
	Kind         Kind
	Module, File string
	Line, Column int
	Message      string
}

// Error returns the position and the message.
func (e *Error) Error() string {
	return fmt.Sprintf("%s:%d:%d: %s", e.File, e.Line, e.Column, e.Message)
}

// kindOf returns the kind of the first [Error] in err, or 0.
func kindOf(err error) Kind {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return 0
}

// displayName converts a source name from esbuild's source map to the file name shown in errors.
func (b *bundler) displayName(source string) string {
	if name, ok := strings.CutPrefix(source, nsUser+":"); ok {
		if s, ok := b.byName[name]; ok {
			return s.File()
		}
	}
	return source
}

// convertErrors converts the first maxErrors of esbuild's messages to [*Error] values, and joins them.
func (b *bundler) convertErrors(msgs []api.Message) error {
	const maxErrors = 20
	var errs []error
	for _, m := range msgs[:min(len(msgs), maxErrors)] {
		errs = append(errs, b.convertError(m))
	}
	return errors.Join(errs...)
}

// convertError classifies one of esbuild's messages. The result has a position only if that is in a file of the user.
func (b *bundler) convertError(m api.Message) *Error {
	e := &Error{Module: b.entry.Name, Kind: Syntax, Message: m.Text}
	fromResolverPlugin := strings.HasPrefix(m.Text, "module \"") && m.PluginName != ""
	if fromResolverPlugin || strings.HasPrefix(m.Text, "No matching export") {
		e.Kind = Import
		e.Message = strings.ReplaceAll(e.Message, `"`+nsHost+":", `"`) // hide esbuild's namespaces
		e.Message = strings.ReplaceAll(e.Message, `"`+nsUser+":", `"`)
		e.Message += b.missingExportHint(m.Text)
	}
	if m.Location == nil {
		return e
	}

	if strings.HasPrefix(m.Location.LineText, ";"+runtimeParam) { // the line from declaredHooksCode
		e.Message = atEndOfFile(e.Message)
	}

	// For an import() or require() that could not be resolved, use the message that the resolver has saved.
	if message, ok := b.unresolvedImports[importSite{m.Location.File, m.Text}]; ok {
		e.Kind = Import
		e.Message = message
	}
	if name, ok := strings.CutPrefix(m.Location.File, nsUser+":"); ok {
		e.Module = name
		e.File = b.byName[name].File()
		e.Line, e.Column = b.clampPosition(name, m.Location)
		b.byName[name].applySourceMap(e)
	}
	return e
}

// missingHostExport matches esbuild's error for a name that a host module does not export, and captures the name.
var missingHostExport = regexp.MustCompile(`^No matching export in "` + nsHost + `:.*" for import "(.*)"$`)

// missingExportHint names the host modules that have the export which esbuild's message misses, or returns "".
func (b *bundler) missingExportHint(message string) string {
	match := missingHostExport.FindStringSubmatch(message)
	if match == nil {
		return ""
	}

	var exporters []string
	for name, module := range b.HostModules {
		if module.UnavailableReason == "" && slices.Contains(module.Exports, match[1]) {
			exporters = append(exporters, strconv.Quote(name))
		}
	}
	if len(exporters) == 0 {
		return ""
	}

	slices.Sort(exporters)
	return "; import it from " + strings.Join(exporters, " or ")
}

// atEndOfFile rewords an error about the generated code that follows an unfinished source. esbuild's message quotes a
// token that the author has not written.
func atEndOfFile(message string) string {
	if expected, ok := strings.CutSuffix(message, ` but found ";"`); ok {
		return expected + " but found end of file"
	}
	return "Unexpected end of file"
}

// clampPosition returns the 1-based position of l, limited to the end of the named module's source. loadUser appends
// generated code to the source, so esbuild can report "unexpected end of file" on a line that the author's file does
// not have.
func (b *bundler) clampPosition(name string, l *api.Location) (line, column int) {
	lines := strings.Split(string(b.byName[name].Code), "\n")
	if l.Line > len(lines) {
		last := lines[len(lines)-1]
		return len(lines), sourcemap.Column(last, len(last))
	}
	return l.Line, sourcemap.Column(l.LineText, l.Column)
}

// These patterns extract the position from a goja error message and the reason from a regexp2 error message.
var (
	compilerPosition = regexp.MustCompile(`^(?:SyntaxError: )?(.*?) at (\S+?):(\d+):(\d+)$`)
	regexMessage     = regexp.MustCompile("^Invalid regular expression .*error parsing regexp: (.*?) in `")
)

// syntaxError converts a goja error about the bundled code to an [*Error]. files maps file names to module names. Only
// errors from goja's compiler have a source position. Errors from its parser have none, because they occur before the
// source map is read.
func syntaxError(entry Source, files map[string]string, err error) *Error {
	e := &Error{Module: entry.Name, Kind: Syntax, Message: strings.SplitN(err.Error(), "\n", 2)[0]}
	// The groups are the message, file, line and column.
	if m := compilerPosition.FindStringSubmatch(e.Message); m != nil {
		e.Message = m[1]
		if name, ok := files[m[2]]; ok {
			e.Module = name
			e.File = m[2]
			e.Line, _ = strconv.Atoi(m[3])
			e.Column, _ = strconv.Atoi(m[4])
		}
	}

	if m := regexMessage.FindStringSubmatch(e.Message); m != nil {
		e.Message = "regular expression: " + m[1]
	}
	e.Message = fmt.Sprintf("%.500s", e.Message)
	return e
}
