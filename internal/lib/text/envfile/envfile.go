// Package envfile reads the files of --envfile. A file that Caddy accepts gives the same values here, so that one file
// can serve caddy run and dgate-cli. That rules out dotenv libraries, which expand variables and escapes.
// Errors, warnings and notes never contain a value.
package envfile

import (
	"fmt"
	"io"
	"maps"
	"os"
	"strings"
)

// Usage is the help of the flag.
const Usage = "`file` with environment variables as KEY=VALUE, as for caddy run; may be repeated"

// maxSize bounds a file, in bytes.
const maxSize = 1 << 20

// Setenv sets a variable of the process, unless it is set already, even to the empty string.
func Setenv(name, value string) error {
	if _, set := os.LookupEnv(name); set { //nolint:forbidigo // the environment takes precedence over files
		return nil
	}
	return os.Setenv(name, value)
}

// Loader loads files, and remembers which variables their encodings have damaged. It mentions such a variable only if
// it is used, because a file may serve other programs too.
type Loader struct {
	getenv func(name string) string
	notes  io.Writer
	loaded map[string]bool   // the variables of the files so far
	damage map[string]string // the notes that have not been printed yet, by variable
}

// NewLoader returns a loader that prints to notes. getenv reads the variables that take precedence over files.
func NewLoader(getenv func(name string) string, notes io.Writer) *Loader {
	return &Loader{getenv: getenv, notes: notes, loaded: map[string]bool{}, damage: map[string]string{}}
}

// Clone returns a loader that continues from the files of l, without affecting it.
func (l *Loader) Clone() *Loader {
	return &Loader{getenv: l.getenv, notes: l.notes, loaded: maps.Clone(l.loaded), damage: maps.Clone(l.damage)}
}

// Load calls set with the variables of each file in turn. With [Setenv], the first file that has a variable wins.
// The warnings are about lines that probably do not mean what their author intended.
func (l *Loader) Load(files []string, set func(name, value string) error) (warnings []string, err error) {
	for _, file := range files {
		data, err := readFile(file)
		if err != nil {
			return warnings, fmt.Errorf("--envfile: %w", err)
		}

		content, isMixed := decode(data)
		p, err := parse(file, content)
		if isMixed {
			p.findDamageOfMixing(data)
		}
		if err == nil {
			warnings = append(warnings, p.warnings...)
			err = l.setVariables(p, set)
		}

		if err != nil {
			l.printNote(p.explainFailure(isMixed))
			return warnings, err
		}
	}
	return warnings, nil
}

// setVariables calls set with the variables of a file. It remembers the damage to those that have no value yet.
func (l *Loader) setVariables(p *parser, set func(name, value string) error) error {
	for name, note := range p.damage {
		if !l.loaded[name] && l.getenv(name) == "" {
			l.damage[name] = note
		}
	}

	for name, value := range p.values {
		l.loaded[name] = true
		if err := set(name, value); err != nil {
			return fmt.Errorf("%s: %q: %w", p.file, name, err)
		}
	}
	return nil
}

// NoteUse prints a note, once, if the encoding of a file has damaged the variable.
func (l *Loader) NoteUse(name string) {
	l.printNote(l.damage[name])
	delete(l.damage, name)
}

// printNote prints a note unless it is empty. It is no warning, because that would fail --strict and deploy.
func (l *Loader) printNote(note string) {
	if note != "" {
		fmt.Fprintln(l.notes, "note:", note)
	}
}

// parse parses the content of a file up to the first error. The parser holds the values and warnings so far.
func parse(file, content string) (*parser, error) {
	lines := strings.Split(strings.TrimSuffix(content, "\n"), "\n")
	p := &parser{file: file, lines: lines, values: map[string]string{}, damage: map[string]string{}}
	for p.hasMoreLines() {
		if err := p.parseAssignment(); err != nil {
			return p, err
		}
	}
	return p, nil
}

func readFile(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // it was only read

	data, err := io.ReadAll(io.LimitReader(f, maxSize+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxSize {
		return nil, fmt.Errorf("%s is larger than %d bytes", file, maxSize)
	}
	return data, nil
}

// parser parses one file.
type parser struct {
	file       string
	lines      []string
	lineNumber int // the number of lines read so far
	values     map[string]string
	warnings   []string
	damage     map[string]string // a note for each variable that the encoding has damaged
}

func (p *parser) hasMoreLines() bool { return p.lineNumber < len(p.lines) }

func (p *parser) readLine() string {
	p.lineNumber++
	return strings.TrimSuffix(p.lines[p.lineNumber-1], "\r")
}

// parseAssignment parses the next line, and the following ones that belong to its value. It warns where Caddy's rules,
// which it follows, probably give another value than the author meant.
func (p *parser) parseAssignment() error {
	line := strings.TrimSpace(p.readLine())
	if strings.Contains(line, "\r") {
		p.warnings = append(p.warnings, fmt.Sprintf(
			"%s:%d: a carriage return alone does not end a line; save the file with LF or CRLF line endings",
			p.file,
			p.lineNumber,
		))
	}

	if line == "" || line[0] == '#' {
		return nil
	}

	place := fmt.Sprintf("%s:%d", p.file, p.lineNumber)
	name, value, found := strings.Cut(line, "=")
	name = strings.TrimPrefix(name, "export ")
	switch {
	case !found || name == "":
		return fmt.Errorf("%s: expected KEY=VALUE; a value of several lines needs quotes", place)
	case strings.Contains(name, " "):
		return fmt.Errorf("%s: the key contains a space; write KEY=VALUE", place)
	case strings.TrimLeft(value, " \t") != value:
		return fmt.Errorf("%s: there is whitespace after =; remove it, or quote the value", place)
	}

	p.values[name] = p.readValue(name, value, line, place)
	p.findDamage(name, line, place)
	return nil
}

// readValue returns the value of the variable name. value is what follows "=" on line, and place names that line in
// warnings. A quoted value may continue on the following lines.
func (p *parser) readValue(name, value, line, place string) string {
	warn := func(problem string) { p.warnings = append(p.warnings, place+": "+problem) }
	beforeHash, _, hasComment := strings.Cut(value, "#")
	if hasComment {
		value = strings.TrimRight(beforeHash, " \t")
	}
	quoted := strings.HasPrefix(value, `"`) || strings.HasPrefix(value, "'")
	closedOnLine := quoted && len(value) > 1 && endsWithQuote(value, value[:1])
	hashInQuotes := quoted && !closedOnLine      // as in KEY="a # b"
	hashInWord := !quoted && value == beforeHash // as in KEY=a#b
	if hasComment && (hashInQuotes || hashInWord) {
		warn("the value of " + name +
			" is cut off at #, which starts a comment even in quotes; set it in the environment instead")
	}
	if !quoted {
		return value
	}

	firstLine := p.lineNumber
	value, ended := p.readQuotedValue(value, line)
	switch {
	case closedOnLine && (p.lineNumber > firstLine || !ended):
		warn("a comment after the closing quote makes the value of " + name +
			" continue on the next lines; move the comment to its own line")
	case !ended:
		warn("the quote in the value of " + name + " is not closed, so the value runs to the end of the file")
	}
	return value
}

// readQuotedValue completes a quoted value that begins on line, and returns it without the quotes. As in Caddy, it ends
// with the first line that ends in the quote, and a backslash before a quote is removed only from values of several
// lines. ended is false if the file ends first.
func (p *parser) readQuotedValue(value, line string) (_ string, ended bool) {
	quote := value[:1]
	parts := []string{value}
	for !endsWithQuote(line, quote) && p.hasMoreLines() {
		line = unescapeQuotes(p.readLine(), quote, 1)
		parts = append(parts, line)
	}
	ended = endsWithQuote(line, quote)

	// Caddy unescapes everything so far each time it looks for another line, so earlier lines are unescaped more often.
	for i := range parts {
		rounds := len(parts) - i
		if ended {
			rounds--
		}
		parts[i] = unescapeQuotes(parts[i], quote, rounds)
	}

	joined := strings.Join(parts, "\n")
	return strings.TrimSuffix(strings.TrimPrefix(joined, quote), quote), ended
}

// unescapeQuotes removes up to n backslashes before each quote in s.
func unescapeQuotes(s, quote string, n int) string {
	escaped := `\` + quote
	for ; n > 0 && strings.Contains(s, escaped); n-- {
		s = strings.ReplaceAll(s, escaped, quote)
	}
	return s
}

// endsWithQuote reports whether a line ends with a quote that is not escaped.
func endsWithQuote(line, quote string) bool {
	return strings.HasSuffix(line, quote) && !strings.HasSuffix(line, `\`+quote)
}
