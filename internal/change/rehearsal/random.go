package rehearsal

import (
	"crypto/sha256"
	"io"
	"math/rand/v2"
	"sync"
)

// stream is a sequence of random bytes that several goroutines may read.
type stream struct {
	mu     sync.Mutex
	source *rand.ChaCha8
}

// Read implements [io.Reader].
func (s *stream) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Read(p)
}

type streamKey string

// Random returns the same bytes in each run of a request, so that random ids do not hide differences. Each purpose has
// its own sequence: a new call for one does not shift the others.
func (r *Run) Random(purpose string) io.Reader {
	s, ok := r.locals.Load(streamKey(purpose))
	if !ok {
		s, _ = r.locals.LoadOrStore(streamKey(purpose), &stream{source: rand.NewChaCha8(sha256.Sum256([]byte(r.Start.Seed + purpose)))})
	}
	return s.(*stream)
}
