package resource

import (
	"strconv"

	"github.com/dustin/go-humanize"
)

// maxHTTP2Window is Go's own flow control window for a stream.
const maxHTTP2Window = 4 << 20

// checkHTTP2Window validates `http2Window`.
func (s *Service) checkHTTP2Window() error {
	const field = "http2Window"
	if s.HTTP2Window == "" {
		return nil
	}

	// A bare 512 would be bytes, which is hardly ever meant.
	if _, err := strconv.ParseFloat(s.HTTP2Window, 64); err == nil {
		return Invalid(field, s.HTTP2Window, "needs a unit, as in 512KiB")
	}

	size, err := humanize.ParseBytes(s.HTTP2Window)
	switch {
	case err != nil:
		return Invalid(field, s.HTTP2Window, "must be a size such as 512KiB")
	case size == 0:
		return Invalid(field, s.HTTP2Window, "must be more than 0; leave it out for the default")
	case size > maxHTTP2Window:
		return Invalid(field, s.HTTP2Window, "must be at most 4MiB")
	}
	return nil
}

// HTTP2WindowOf returns the `http2Window` of a valid service in bytes, or 0 if it is not set.
func HTTP2WindowOf(s *Service) int {
	if s.HTTP2Window == "" {
		return 0
	}

	size, err := humanize.ParseBytes(s.HTTP2Window)
	if err != nil {
		return 0
	}
	return int(size)
}
