package rehearsal

import (
	"crypto/sha256"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

// stream is a sequence of random bytes that several goroutines may read.
type stream struct {
	drawn atomic.Int64 // the bytes that were read

	mu     sync.Mutex
	source *rand.ChaCha8
}

// Read implements [io.Reader].
func (s *stream) Read(p []byte) (int, error) {
	s.drawn.Add(int64(len(p)))

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Read(p)
}

// Random returns the same bytes in each run of a request, so that random ids do not hide differences. Each purpose has
// its own sequence: a new call for one does not shift the others.
func (r *Run) Random(purpose string) io.Reader {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s, ok := r.randomStreams[purpose]; ok {
		return s
	}

	source := rand.NewChaCha8(sha256.Sum256([]byte(r.StartState.Seed + purpose)))
	_, _ = io.CopyN(io.Discard, source, r.SkippedRandom[purpose]) // the source never fails

	if r.randomStreams == nil {
		r.randomStreams = map[string]*stream{}
	}
	r.randomStreams[purpose] = &stream{source: source}
	return r.randomStreams[purpose]
}

// RandomCounts has a number of random bytes for each purpose of [Run.Random].
type RandomCounts map[string]int64

// DrawnRandom returns how many random bytes the run has read.
func (r *Run) DrawnRandom() RandomCounts {
	r.mu.Lock()
	defer r.mu.Unlock()

	counts := RandomCounts{}
	for purpose, s := range r.randomStreams {
		counts[purpose] = s.drawn.Load()
	}
	return counts
}

// Behind returns how many bytes c has fewer than other. It omits the purposes for which c has none, or enough.
func (c RandomCounts) Behind(other RandomCounts) RandomCounts {
	missing := RandomCounts{}
	for purpose, count := range c {
		if count < other[purpose] {
			missing[purpose] = other[purpose] - count
		}
	}
	return missing
}
