package session

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Confirm asks the user to confirm a change, and returns an error unless the answer is yes. It does not ask, and
// returns nil, if yesFlag (--yes) is set or standard input is not a terminal.
func (s *Session) Confirm(yesFlag bool) error {
	if yesFlag || !IsTerminal(s.Stdin) {
		return nil
	}

	fmt.Fprint(s.Stderr, "apply this? [y/N] ")
	line, err := bufio.NewReader(s.Stdin).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read response: %w", err)
	}

	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return nil
	}
	return errors.New("nothing was applied")
}
