package envfile

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// byteOrderMark belongs only at the start of a file. Joining two files leaves one in the middle.
const byteOrderMark = "\ufeff"

// How notes describe the causes of damage, and their remedies.
const (
	strayMark = "a byte order mark (BOM); save the file as UTF-8 without any"
	mixing    = "is only partly UTF-16, as after >> in Windows PowerShell; write it again as UTF-8"
)

var (
	// assignmentAfterMark matches an assignment that a byte order mark hides. Its group is the name.
	assignmentAfterMark = regexp.MustCompile(byteOrderMark + `(\w+)=`)
	// oneByteAssignment matches a line that begins with a name in one byte per character, and so is not UTF-16. The
	// zero byte is the rest of a line break in UTF-16.
	oneByteAssignment = regexp.MustCompile(`(?m)^\x00?` + byteOrderMark + `?(export )?\w+=`)
	// utf16Remover turns the ASCII characters of UTF-16 into UTF-8.
	utf16Remover = strings.NewReplacer("\x00", "", "\xff\xfe", "", "\xfe\xff", "", byteOrderMark, "")
)

// decode returns the text of a file. If the file is not valid in any encoding, its bytes stay, as in Caddy. isMixed
// reports whether only a part of it is UTF-16.
func decode(data []byte) (content string, isMixed bool) {
	hasUTF16 := bytes.IndexByte(data, 0) >= 0
	decoded, err := text.DecodeToUTF8(data)
	if err != nil {
		return string(data), hasUTF16
	}

	// An even number of other bytes passes for UTF-16 too.
	return string(decoded), hasUTF16 && oneByteAssignment.Match(data)
}

// findDamage records what the encoding has done to the assignment that was just parsed. It sets the variable name, and
// begins on line.
func (p *parser) findDamage(name, line, place string) {
	value := p.values[name]
	switch {
	case !utf8.ValidString(value):
		p.damage[name] = fmt.Sprintf("%s: the value of %s is not valid UTF-8; save the file as UTF-8", place, name)
	case strings.Contains(value, byteOrderMark):
		p.damage[name] = fmt.Sprintf("%s: the value of %s contains %s", place, name, strayMark)
	default:
		delete(p.damage, name) // the last line wins
	}

	for _, match := range assignmentAfterMark.FindAllStringSubmatch(line, -1) {
		hidden := match[1]
		p.damage[hidden] = fmt.Sprintf("%s: %s is ignored here, because it follows %s", place, hidden, strayMark)
	}
}

// findDamageOfMixing records the variables that would have another value if all of the file, whose bytes are data, had
// one encoding.
func (p *parser) findDamageOfMixing(data []byte) {
	intended, _ := parse(p.file, utf16Remover.Replace(string(data))) // the lines before an error must do
	for name, value := range intended.values {
		if p.values[name] != value {
			p.damage[name] = fmt.Sprintf("%s is misread, because %s %s", name, p.file, mixing)
		}
	}
}

// explainFailure returns a note if the encoding is the likely reason why the file could not be loaded, or else "".
func (p *parser) explainFailure(isMixed bool) string {
	lastLine := p.lines[p.lineNumber-1]
	switch {
	case isMixed:
		return p.file + " " + mixing
	case strings.Contains(lastLine, byteOrderMark):
		return fmt.Sprintf("%s:%d: this line has %s", p.file, p.lineNumber, strayMark)
	}
	return ""
}
