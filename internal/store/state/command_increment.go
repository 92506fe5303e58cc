package state

import "slices"

// IncrementResults returns the new data of each document that the command incremented, keyed by operation index. The
// command must come from [Decode].
func (c *Command) IncrementResults(o Outcome) (documents map[int][]byte) {
	for i, op := range c.intendedWrites() {
		if op.isIncrement && i < len(o.Results) {
			if documents == nil {
				documents = map[int][]byte{}
			}
			documents[i] = o.Results[i].Data
		}
	}
	return documents
}

// WithIncrementResults returns a copy of c in which each increment is replaced by a put of the resulting document.
// The documents are those that the leader's [Command.IncrementResults] has returned. Given the copy, [DB.Outcome] can
// report the result of an increment even if the document has changed again since.
func (c *Command) WithIncrementResults(documents map[int][]byte) *Command {
	after := *c
	after.Ops = slices.Clone(c.Ops)
	for i, data := range documents {
		if i >= 0 && i < len(after.Ops) {
			after.Ops[i].Data = data
			after.Ops[i].Increment = nil
		}
	}
	return &after
}
