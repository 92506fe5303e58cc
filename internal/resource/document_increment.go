package resource

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
)

// maxCount is the largest integer that numbers of scripts hold exactly.
const maxCount = 1<<53 - 1

// Increment is what is added to numbers in the data of a document, by their names. It is part of how changes are
// applied: what comes out of it must be the same in all versions.
type Increment map[string]int64

// Check says what is wrong with it, whatever it is added to.
func (inc Increment) Check() error {
	if len(inc) == 0 {
		return Invalid("increment", "", "must name a numeric field, such as {\"hits\": 1}")
	}
	for name, n := range inc {
		if n > maxCount || n < -maxCount {
			return Invalid("increment."+name, "", "must be from -%d to %d", maxCount, maxCount)
		}
	}
	return nil
}

// AddTo adds to the numbers of a stored document. One that is not there counts as 0, and everything else stays
// as it is. Errors are about fields.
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

// addToMember adds to one number of an object.
func addToMember(object []byte, name string, amount int64) ([]byte, error) {
	from, to, found := findMember(object, name)
	if !found {
		quoted, err := PlainJSON(name)
		if err != nil {
			return nil, err
		}
		separator := ","
		if from == 0 {
			separator = ""
		}
		end := bytes.LastIndexByte(object, '}')
		return slices.Concat(object[:end], []byte(separator), quoted, []byte(":"+strconv.FormatInt(amount, 10)+"}")), nil
	}
	before, err := strconv.ParseInt(string(object[from:to]), 10, 64)
	if err != nil || before > maxCount || before < -maxCount {
		return nil, Invalid("data."+name, "", "must be an integer to be incremented")
	}
	after := before + amount
	if after > maxCount || after < -maxCount {
		return nil, Invalid("data."+name, "", "would exceed %d", maxCount)
	}
	return slices.Concat(object[:from], strconv.AppendInt(nil, after, 10), object[to:]), nil
}

// findMember finds the value of a member of an object, which is valid JSON; the last one, if there are several. If
// there is none, it gives the last value that there is, or zeros.
func findMember(object []byte, name string) (from, to int, found bool) {
	dec := json.NewDecoder(bytes.NewReader(object))
	_, _ = dec.Token() // the brace
	for dec.More() {
		key, err := dec.Token()
		var value json.RawMessage
		if err != nil || dec.Decode(&value) != nil {
			return 0, 0, false
		}
		if key == name || !found {
			to = int(dec.InputOffset())
			from = to - len(value)
			found = found || key == name
		}
	}
	return from, to, found
}
