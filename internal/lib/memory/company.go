package memory

// Signal.requests counts the requests in progress in its lower half, and those that have begun in its upper half. One
// word lets a request count itself with a single addition.
const (
	inProgressMask = 1<<32 - 1
	oneBegun       = 1 << 32
)

// BeginRequest counts a request until [Signal.EndRequest], for [Signal.IsAloneSince].
func (s *Signal) BeginRequest() { s.requests.Add(oneBegun + 1) }

// EndRequest undoes [Signal.BeginRequest].
func (s *Signal) EndRequest() { s.requests.Add(^uint64(0)) } // adds -1

// Mark is a moment during a request.
type Mark uint64

// Mark returns the present moment.
func (s *Signal) Mark() Mark { return Mark(s.requests.Load()) }

// IsAloneSince reports whether the request that has taken a mark has been the only one since. Stopping such a request
// early would protect no other, and would break a node that needs most of its memory for one request at a time.
func (s *Signal) IsAloneSince(m Mark) bool {
	wasAlone := m&inProgressMask <= 1
	return wasAlone && s.Mark()/oneBegun == m/oneBegun
}
