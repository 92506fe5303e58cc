package resource

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"maps"
	"slices"
	"strconv"
)

// maxSafeInteger is the largest integer that a JavaScript number holds exactly.
const maxSafeInteger = 1<<53 - 1

// Increment holds the amounts to add to numbers in a document's data, by member name. Every node applies it to its own
// state, so its results must be the same in all releases.
type Increment map[string]int64

// Check validates the increment itself, regardless of the document.
func (inc Increment) Check() error {
	if len(inc) == 0 {
		return Invalid("increment", "", "must name a numeric field, such as {\"hits\": 1}")
	}
	for name, n := range inc {
		if n > maxSafeInteger || n < -maxSafeInteger {
			return Invalid("increment."+name, "", "must be from -%d to %d", maxSafeInteger, maxSafeInteger)
		}
	}
	return nil
}

// AddTo returns the JSON of a stored document with the increment added to its data. A missing member counts as 0, and
// everything else stays byte for byte as it is. Its errors are field errors.
func (inc Increment) AddTo(stored []byte) ([]byte, error) {
	from, to, found := findMember(stored, "data")
	if !found || stored[from] != '{' {
		return nil, Invalid("data", "", "must be an object to increment its fields")
	}

	data := stored[from:to]
	for _, name := range slices.Sorted(maps.Keys(inc)) {
		var err error
		if data, err = addToMember(data, name, inc[name]); err != nil {
			return nil, err
		}
	}
	return slices.Concat(stored[:from], data, stored[to:]), nil
}

// addToMember adds an amount to one member of a JSON object, or appends the member if it is missing.
func addToMember(object []byte, name string, amount int64) ([]byte, error) {
	valueStart, valueEnd, found := findMember(object, name)
	if !found {
		return appendMember(object, name, amount)
	}

	before, err := strconv.ParseInt(string(object[valueStart:valueEnd]), 10, 64)
	if err != nil || before > maxSafeInteger || before < -maxSafeInteger {
		return nil, Invalid("data."+name, "", "must be an integer to be incremented")
	}

	after := before + amount
	if after > maxSafeInteger || after < -maxSafeInteger {
		return nil, Invalid("data."+name, "", "would exceed %d", maxSafeInteger)
	}
	return slices.Concat(object[:valueStart], strconv.AppendInt(nil, after, 10), object[valueEnd:]), nil
}

// appendMember returns a copy of a JSON object with one more member.
func appendMember(object []byte, name string, value int64) ([]byte, error) {
	// Each node computes these bytes by itself, so every release must quote a name in the same way.
	quoted, err := jsonv2.Marshal(name, jsontext.EscapeForJS(true), jsontext.AllowInvalidUTF8(true))
	if err != nil {
		return nil, err
	}

	unclosed := object[:bytes.LastIndexByte(object, '}')]
	separator := ","
	if isEmpty := string(bytes.TrimSpace(unclosed)) == "{"; isEmpty {
		separator = ""
	}
	return slices.Concat(unclosed, []byte(separator), quoted, []byte(":"+strconv.FormatInt(value, 10)+"}")), nil
}

// findMember returns the byte range of a member's value in a valid JSON object. If the name occurs several times, the
// last one counts.
func findMember(object []byte, name string) (from, to int, found bool) {
	dec := json.NewDecoder(bytes.NewReader(object))
	_, _ = dec.Token() // the opening brace
	for dec.More() {
		key, err := dec.Token()
		var value json.RawMessage
		if err != nil || dec.Decode(&value) != nil {
			return 0, 0, false
		}

		if key == name {
			to = int(dec.InputOffset())
			from = to - len(value)
			found = true
		}
	}
	return from, to, found
}
