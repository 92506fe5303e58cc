package llm

import "sync"

// minErrorStreak is how many responses with 402, 429 or a 5xx in a row show that an entry fails. A provider that is
// merely busy sends some of these all day.
const minErrorStreak = 5

type streakKey struct {
	namespace, entry string
	canary           bool
}

// streaks counts the error responses of each entry since its last success. The zero value is ready to use.
type streaks struct {
	mu      sync.Mutex
	lengths map[streakKey]int
}

// extend counts an error, and returns the length of the streak.
func (s *streaks) extend(key streakKey) int {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.lengths == nil {
		s.lengths = map[streakKey]int{}
	}
	s.lengths[key]++
	return s.lengths[key]
}

func (s *streaks) end(key streakKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.lengths, key)
}
