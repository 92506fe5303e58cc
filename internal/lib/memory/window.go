package memory

// These bound [Signal.Window]. The maximum is Go's default for HTTP/2.
const (
	minWindow  = 256 << 10
	MaxWindow  = 4 << 20
	windowStep = 64 << 10
)

// Window returns how much of a response an upstream may send ahead of a slow client: a 2,048th of the node's memory.
func (s *Signal) Window() int {
	limit := s.Limit()
	if limit == 0 {
		return MaxWindow
	}

	// Each window has its own connections, so a small change of the size must not change it.
	size := limit / 9 * 10 // undoes usablePart
	window := (size/2048 + windowStep/2) / windowStep * windowStep
	return int(min(max(window, minWindow), MaxWindow))
}
