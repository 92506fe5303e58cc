package llm

import (
	"cmp"
	"io"
	"strings"
)

// sniffer reads a body that may be server-sent events under another media type. The providers' SDKs accept those.
type sniffer struct {
	events                *eventReader
	other                 io.WriteCloser // the reader for the media type; it does not write to the client
	formatKnown, isEvents bool
}

// Write implements [io.Writer]. The first byte after the preamble (white space and a byte order mark) decides which
// reader gets the body.
func (s *sniffer) Write(p []byte) (int, error) {
	if start := skipPreamble(p); !s.formatKnown && len(start) > 0 {
		s.formatKnown = true
		// An event stream begins with a comment (a colon), or with the field data, event, id or retry.
		s.isEvents = strings.ContainsRune(":deir", rune(start[0]))
		if s.isEvents {
			return len(p), s.startEvents(p[:len(p)-len(start)], start)
		}
	}

	if s.isEvents {
		return s.events.Write(p)
	}
	n, err := s.other.Write(p)
	return n, s.events.forwardToClient(p, err) // forwards p only if err is nil
}

// startEvents handles the write in which an event stream begins. The preamble goes to the client, but does not count as
// output, whether or not it came in an earlier write.
func (s *sniffer) startEvents(preamble, events []byte) error {
	s.events.counts.outputEstimate = 0
	forwardErr := s.events.forwardToClient(preamble, nil)
	_, writeErr := s.events.Write(events)
	return cmp.Or(forwardErr, writeErr)
}

// skipPreamble skips white space and the bytes of a byte order mark, which may be split between writes.
func skipPreamble(p []byte) []byte {
	for len(p) > 0 && strings.IndexByte(" \t\r\n\uFEFF", p[0]) >= 0 {
		p = p[1:]
	}
	return p
}

// Close implements [io.Closer].
func (s *sniffer) Close() error {
	if s.isEvents {
		return s.events.Close()
	}
	return s.other.Close()
}
