package form

import (
	"bytes"
	"fmt"
)

// The first line of the pledge's file can name the feature level that the data directory requires. It stands there
// because every release reads that file before it changes the state, and the releases that do not know the line stop
// at it.
//
// The level in the state's own metadata is not enough. After a crash or a refused start, an older release deletes
// state.db. It then rebuilds the state from an older snapshot, or sets all files aside as damaged.
const levelLineFormat = "# This data directory needs DGate with feature level %d or later.\n"

// RequiredLevel returns the feature level that a release needs to open the data directory, or 0.
func (p *Pledge) RequiredLevel() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requiredLevel
}

// RequireLevel durably raises [Pledge.RequiredLevel]. It never lowers it.
func (p *Pledge) RequireLevel(level int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if level <= p.requiredLevel {
		return nil
	}

	if err := p.write(p.promises, level); err != nil {
		return err
	}
	p.requiredLevel = level
	return nil
}

// levelLine returns the line for a level. It is empty for 0.
func levelLine(level int) []byte {
	if level == 0 {
		return nil
	}
	return fmt.Appendf(nil, levelLineFormat, level)
}

// cutLevelLine splits the contents of the file into the level, which is 0 without such a line, and the rest.
func cutLevelLine(data []byte) (level int, rest []byte) {
	if _, err := fmt.Sscanf(string(data), levelLineFormat, &level); err != nil {
		return 0, data
	}
	_, rest, _ = bytes.Cut(data, []byte("\n"))
	return level, rest
}
