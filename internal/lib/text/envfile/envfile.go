// Package envfile reads the files of --envfile. A variable gets the value that Caddy gives it, so that one file can
// serve caddy run and dgate-cli. That rules out dotenv libraries, which expand variables and escapes. Where Caddy's
// value is not the one that the author meant, the variable gets none; see [LineError]. Errors never contain a value.
package envfile

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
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

// LineError is the fault of a variable whose line Caddy misreads. Other programs may read the same line correctly,
// so a variable that is not used stops nothing.
type LineError struct {
	message string
	misread string // the value that Caddy reads
}

func (f *LineError) Error() string { return f.message }

// IsMisreadAs reports whether value is what Caddy makes of the line.
func (f *LineError) IsMisreadAs(value string) bool { return value == f.misread }

// Faults are the faults of some files, by variable.
type Faults map[string]*LineError

// Check returns the faults of the named variables as one error, or nil.
func (f Faults) Check(names ...string) error {
	var errs []error
	for _, name := range slices.Sorted(slices.Values(names)) {
		if fault := f[name]; fault != nil {
			errs = append(errs, fault)
		}
	}
	return errors.Join(errs...)
}

// Load calls set with the variables of each file in turn. With [Setenv], the first file that has a variable wins.
// A variable with a fault is not set, not even by a later file.
func Load(files []string, set func(name, value string) error) (Faults, error) {
	faults := Faults{}
	for _, file := range files {
		data, err := readFile(file)
		if err != nil {
			return nil, fmt.Errorf("--envfile: %w", err)
		}
		p, err := parse(file, data)
		if err != nil {
			return nil, err
		}

		maps.Copy(faults, p.faults)
		for name, value := range p.values {
			if faults[name] != nil {
				continue
			}
			if err := set(name, value); err != nil {
				return nil, fmt.Errorf("%s: %q: %w", file, name, err)
			}
		}
	}
	return faults, nil
}

// parse parses the content of a file. The result holds its values and faults.
func parse(file string, data []byte) (*parser, error) {
	content, err := text.DecodeToUTF8(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}

	lines := strings.Split(strings.TrimSuffix(string(content), "\n"), "\n")
	// Joining two files leaves a mark in the middle, where it would become part of a name or a value.
	for i, line := range lines {
		if strings.Contains(line, "\ufeff") {
			return nil, fmt.Errorf(
				"%s:%d: this line has a byte order mark (BOM); save the file as UTF-8 without any", file, i+1,
			)
		}
	}

	p := &parser{file: file, lines: lines, values: map[string]string{}, faults: Faults{}}
	for p.hasMoreLines() {
		if err := p.parseAssignment(); err != nil {
			return nil, err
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
	faults     Faults
}

func (p *parser) hasMoreLines() bool { return p.lineNumber < len(p.lines) }

func (p *parser) readLine() string {
	p.lineNumber++
	return strings.TrimSuffix(p.lines[p.lineNumber-1], "\r")
}

// parseAssignment parses the next line, and the following ones that belong to its value.
func (p *parser) parseAssignment() error {
	line := strings.TrimSpace(p.readLine())
	place := fmt.Sprintf("%s:%d", p.file, p.lineNumber)
	if strings.Contains(line, "\r") {
		return fmt.Errorf(
			"%s: a carriage return alone does not end a line; save the file with LF or CRLF line endings", place,
		)
	}
	if line == "" || line[0] == '#' {
		return nil
	}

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

	value, problem := p.readValue(value, line)
	p.values[name] = value
	delete(p.faults, name) // the last line wins
	if problem != "" {
		message := fmt.Sprintf("%s: the value of %s %s", place, name, problem)
		p.faults[name] = &LineError{message: message, misread: value}
	}
	return nil
}

// The problems of a value. Each completes "the value of NAME".
const (
	cutAtHash = "has a #, where Caddy cuts it off even in quotes; " +
		"set it in the shell instead, or put a space before a comment"
	commentAfterQuote = "has a comment after its closing quote, so Caddy continues it on the next lines; " +
		"move the comment to its own line"
	unclosedQuote = "has no closing quote"
)

// readValue returns Caddy's value for a variable, and the problem if that is not the intended one. text is what follows
// "=" on line. A quoted value may continue on the following lines.
func (p *parser) readValue(text, line string) (value, problem string) {
	beforeHash, _, hasHash := strings.Cut(text, "#")
	value = strings.TrimRight(beforeHash, " \t")
	if hasHash && value == beforeHash { // as in KEY=a#b
		problem = cutAtHash
	}
	if !strings.HasPrefix(value, `"`) && !strings.HasPrefix(value, "'") {
		return value, problem
	}

	closedOnLine := len(value) > 1 && endsWithQuote(value, value[:1])
	firstLine := p.lineNumber
	value, ended := p.readQuotedValue(value, line)
	switch {
	case hasHash && !closedOnLine: // as in KEY="a # b"
		problem = cutAtHash
	case closedOnLine && p.lineNumber > firstLine:
		problem = commentAfterQuote
		p.lineNumber = firstLine // the following lines are meant to be variables of their own
	case !closedOnLine && !ended:
		problem = unclosedQuote
	}
	return value, problem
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
