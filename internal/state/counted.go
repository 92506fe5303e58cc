package state

import "slices"

// Counted is what became of the documents that a decoded command counts up, by its operations.
func (c *Command) Counted(o Outcome) (counted map[int][]byte) {
	for i, op := range c.written() {
		if op.counted && i < len(o.Results) {
			if counted == nil {
				counted = map[int][]byte{}
			}
			counted[i] = o.Results[i].Data
		}
	}
	return counted
}

// After is the command that puts what c has counted, for [DB.Outcome].
func (c *Command) After(counted map[int][]byte) *Command {
	after := *c
	after.Ops = slices.Clone(c.Ops)
	for i, data := range counted {
		if i >= 0 && i < len(after.Ops) {
			after.Ops[i].Data, after.Ops[i].Increment = data, nil
		}
	}
	return &after
}
