package wsfilter

import (
	"bytes"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"
)

// The timeout of a recorder's rules.
const timeout = time.Hour

// largeText takes 2*freeBytes of a budget while it is being written.
var largeText = strings.Repeat("a", 3*freeBytes)

// subscriber is a connection whose client reads only when the test does.
type subscriber struct {
	client net.Conn
	filter *Conn
}

// subscribe begins to send frames to a new client, in pieces as a relay does. It does not wait for the client.
func subscribe(t *testing.T, budget *Budget, filters int, frames []byte) *subscriber {
	client, server := net.Pipe()
	handler := &recorder{budget: budget}
	s := &subscriber{client: client, filter: New(server, nil, handler)}
	for range filters - 1 {
		outer := s.filter
		t.Cleanup(func() { outer.End() })
		s.filter = New(outer, nil, handler)
	}
	t.Cleanup(func() {
		s.filter.End()
		time.Sleep(2 * closeTimeout) // the timers of a close
	})

	go func() {
		for piece := range slices.Chunk(frames, 32<<10) {
			s.filter.Write(piece)
			time.Sleep(time.Millisecond)
		}
	}()
	return s
}

// receive returns the payload of the next frame, or its close code.
func (s *subscriber) receive() (string, ws.StatusCode) {
	frame, err := ws.ReadFrame(s.client) //nolint:staticcheck // the test chooses the sizes
	if err != nil {
		return "", ws.StatusAbnormalClosure
	}
	if frame.Header.OpCode == ws.OpClose {
		code, _ := ws.ParseCloseFrameData(frame.Payload)
		return "", code
	}
	return string(frame.Payload), 0
}

func (s *subscriber) expectLargeText(t *testing.T, who string) {
	t.Helper()
	if got, code := s.receive(); got != largeText {
		t.Errorf("%s got %d bytes and close code %d, want the message", who, len(got), code)
	}
}

// usageOf reads a budget that connections may be using.
func usageOf(b *Budget) (used, partial int64, waiters int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used, b.partial, b.waiters.Len()
}

func TestBroadcastWaitsForMemory(t *testing.T) {
	whole := upstreamFrame(ws.OpText, true, largeText)
	fragments := slices.Concat(
		upstreamFrame(ws.OpText, false, largeText[1:]), upstreamFrame(ws.OpContinuation, true, "a"),
	)

	for name, c := range map[string]struct {
		frames  []byte
		filters int
	}{
		"one frame":   {whole, 1},
		"fragments":   {fragments, 1},
		"two filters": {whole, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				budget := NewBudget(16*freeBytes, 4*freeBytes)
				done := make(chan struct{})
				const count = 30
				for range count {
					s := subscribe(t, budget, c.filters, c.frames)
					go func() {
						time.Sleep(time.Second)
						s.expectLargeText(t, "a reader")
						done <- struct{}{}
					}()
				}

				time.Sleep(time.Second / 2)
				if used, _, _ := usageOf(budget); used == 0 || used > budget.capacity {
					t.Errorf("%d bytes are reserved, want some, and at most %d", used, budget.capacity)
				}
				for range count {
					<-done
				}

				synctest.Wait()
				if used, partial, _ := usageOf(budget); used != 0 || partial != 0 {
					t.Errorf("%d bytes are still reserved, %d of them partially, want 0", used, partial)
				}
			})
		})
	}
}

func TestStalledReaderIsClosedOnlyForAWaitingMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		frame := upstreamFrame(ws.OpText, true, largeText)
		budget := NewBudget(8*freeBytes, 4*freeBytes)
		stalled := []*subscriber{subscribe(t, budget, 1, frame), subscribe(t, budget, 1, frame)}
		countClosed := func() (n int) {
			time.Sleep(time.Second)
			for _, s := range stalled {
				if s.filter.isClosing() {
					n++
				}
			}
			return n
		}

		time.Sleep(10 * timeout)
		waiting := subscribe(t, budget, 1, frame)
		time.Sleep(timeout - time.Minute)
		if got := countClosed(); got != 0 {
			t.Errorf("%d connections were closed while the message could still wait, want 0", got)
		}

		waiting.expectLargeText(t, "the waiting reader")
		if got := countClosed(); got != 1 {
			t.Errorf("%d stalled connections were closed, want 1", got)
		}
	})
}

func TestReadersOutlastOneThatStallsInTheSameBroadcast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		frame := upstreamFrame(ws.OpText, true, largeText)
		budget := NewBudget(2*freeBytes, 2*freeBytes)
		stalled := subscribe(t, budget, 1, frame)
		time.Sleep(time.Second)

		done := make(chan struct{})
		for range 5 {
			s := subscribe(t, budget, 1, frame)
			go func() {
				s.expectLargeText(t, "a healthy reader")
				done <- struct{}{}
			}()
		}

		time.Sleep(time.Minute)
		io.CopyN(io.Discard, stalled.client, maxWrite) // its last progress
		for range 5 {
			<-done
		}
	})
}

func TestSlowReaderKeepsItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		frame := upstreamFrame(ws.OpText, true, largeText)
		budget := NewBudget(2*freeBytes, 2*freeBytes)
		slow := subscribe(t, budget, 1, frame)
		time.Sleep(time.Second)

		waiting := subscribe(t, budget, 1, frame)
		var received bytes.Buffer
		for range 3 {
			time.Sleep(timeout * 2 / 5)
			io.CopyN(&received, slow.client, maxWrite)
			if waiting.filter.isClosing() {
				break
			}
		}
		io.CopyN(&received, slow.client, int64(len(frame)-received.Len()))

		if !bytes.Equal(received.Bytes(), frame) {
			t.Errorf("the slow reader got %d bytes, want %d", received.Len(), len(frame))
		}
		if got := waiting.filter.End().Code; got != StatusTryAgainLater {
			t.Errorf("the waiting connection ended with %d, want 1013", got)
		}
	})
}

func TestEndInterruptsTheWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		frame := upstreamFrame(ws.OpText, true, largeText)
		budget := NewBudget(2*freeBytes, 2*freeBytes)
		subscribe(t, budget, 1, frame)
		time.Sleep(time.Second)
		waiting := subscribe(t, budget, 1, frame)
		time.Sleep(time.Second)

		code := waiting.filter.End().Code
		if _, _, waiters := usageOf(budget); code != ws.StatusAbnormalClosure || waiters != 0 {
			t.Errorf("got close code %d and %d waiters, want 1006 and none", code, waiters)
		}
	})
}

// Messages that are free otherwise then wait for each other, and all arrive.
func TestBudgetShrinksWhileMemoryIsScarce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := NewBudget(64*freeBytes, 4*freeBytes)
		budget.IsMemoryScarce = func() bool { return true }

		text := strings.Repeat("a", freeBytes)
		var subscribers sync.WaitGroup
		for range 30 {
			s := subscribe(t, budget, 1, upstreamFrame(ws.OpText, true, text))
			subscribers.Go(func() {
				time.Sleep(time.Second)
				if got, code := s.receive(); got != text {
					t.Errorf("a reader got %d bytes and close code %d, want the message", len(got), code)
				}
			})
		}

		time.Sleep(time.Second / 2)
		most := 2 * budget.scarceCapacity // messages that were unfinished at the time came on top of it
		if used, _, waiters := usageOf(budget); used > most || waiters == 0 {
			t.Errorf("%d bytes are reserved and %d wait, want at most %d, and some", used, waiters, most)
		}
		subscribers.Wait()
	})
}

// No other message ends meanwhile, so nothing wakes the one that waits.
func TestWaitingMessageNoticesThatMemoryIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isScarce atomic.Bool
		isScarce.Store(true)
		budget := NewBudget(64*freeBytes, 4*freeBytes)
		budget.IsMemoryScarce = isScarce.Load

		granted := make(chan bool)
		message := &reservation{budget: budget, timeout: timeout}
		go func() { granted <- message.await(budget.scarceCapacity+1, nil) }()
		synctest.Wait()

		isScarce.Store(false)
		began := time.Now()
		if got := <-granted; !got || time.Since(began) > recheckInterval {
			t.Errorf("granted is %t after %v, want true within %v", got, time.Since(began), recheckInterval)
		}
	})
}
