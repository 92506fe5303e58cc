// Package envfile reads the files of --envfile. A text file that Caddy accepts gives the same values here, so that
// one file can serve caddy run and dgate-cli. That rules out dotenv libraries, which expand variables and escapes.
// Errors and warnings never contain a value.
package envfile

import (
	"fmt"
	"io"
	"os"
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

// Load calls set with the variables of each file in turn. With [Setenv], the first file that has a variable wins.
// The warnings are about lines that probably do not mean what their author intended.
func Load(files []string, set func(name, value string) error) (warnings []string, err error) {
	for _, file := range files {
		data, err := readFile(file)
		if err != nil {
			return warnings, fmt.Errorf("--envfile: %w", err)
		}
		p, err := parse(file, data)
		if err != nil {
			return warnings, err
		}

		warnings = append(warnings, p.warnings...)
		for name, value := range p.values {
			if err := set(name, value); err != nil {
				return warnings, fmt.Errorf("%s: %q: %w", file, name, err)
			}
		}
	}
	return warnings, nil
}

// parse parses the content of a file. The result holds its values and warnings.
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

	p := &parser{file: file, lines: lines, values: map[string]string{}}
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
	warnings   []string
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
