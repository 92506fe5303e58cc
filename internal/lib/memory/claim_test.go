package memory

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

// newClaim returns a claim of a request, and the function that ends it.
func (p *fakeProcess) newClaim(t *testing.T, request any) (*Claim, context.CancelFunc) {
	ctx, end := context.WithCancel(t.Context())
	return &Claim{Signal: p.Signal, Request: request, Lifetime: ctx}, end
}

// mustGrow returns a claim that has got size bytes without waiting.
func (p *fakeProcess) mustGrow(t *testing.T, request any, size int) (end context.CancelFunc) {
	t.Helper()
	claim, end := p.newClaim(t, request)
	began := time.Now()
	if err := claim.Grow(t.Context(), size, MaxWait); err != nil || time.Since(began) > 0 {
		t.Fatalf("Grow(%d) = %v after %v, want memory at once", size, err, time.Since(began))
	}
	return end
}

func TestClaimsAreFreeWithRoom(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(84)
		for range 100 {
			p.mustGrow(t, nil, percent)
		}
	})
}

func TestClaimsWaitDuringAShortage(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(87)
		p.mustGrow(t, nil, percent)     // from the allowance
		p.mustGrow(t, nil, 20*percent)  // in the lane
		p.mustGrow(t, nil, SmallBody)   // without asking
		p.mustGrow(t, nil, 2*SmallBody) // from the rest of the allowance

		claim, _ := p.newClaim(t, nil)
		if claim.TryGrow(percent) {
			t.Error("TryGrow has got memory beyond the allowance")
		}

		// The others have stopped growing, so what they hold has been measured.
		began := time.Now()
		err := claim.Grow(t.Context(), 20*percent, MaxWait)
		if took := time.Since(began); err != nil || took < settleTime {
			t.Errorf("Grow = %v after %v, want memory after %v", err, took, settleTime)
		}
	})
}

func TestClaimsAreRefusedWhileCritical(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(93)
		p.mustGrow(t, nil, percent)     // in the lane
		p.mustGrow(t, nil, 2*SmallBody) // from the smaller allowance
		claim, _ := p.newClaim(t, nil)

		// The patience is that of the claim, not of each call.
		began := time.Now()
		first := claim.Grow(t.Context(), percent, MaxWait)
		second := claim.Grow(t.Context(), percent, MaxWait)
		if took := time.Since(began); !errors.Is(first, ErrShort) || !errors.Is(second, ErrShort) || took != MaxWait {
			t.Errorf("got %v and %v after %v, want ErrShort twice after %v", first, second, took, MaxWait)
		}
	})
}

func TestOldestClaimGrowsFirst(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		var claims []*Claim
		for range 3 {
			claim, _ := p.newClaim(t, nil)
			claim.TryGrow(percent)
			claims = append(claims, claim)
		}

		p.fill(93)
		endFirst := p.mustGrow(t, nil, percent)

		order := make(chan int, len(claims))
		for i, claim := range slices.Backward(claims) {
			go func() {
				if err := claim.Grow(t.Context(), percent, MaxWait); err != nil {
					t.Errorf("claim %d: Grow = %v, want memory", i, err)
				}
				order <- i
				claim.Release()
			}()
			synctest.Wait()
		}

		endFirst()
		if got, want := []int{<-order, <-order, <-order}, []int{0, 1, 2}; !slices.Equal(got, want) {
			t.Errorf("the claims grew in the order %v, want %v", got, want)
		}
	})
}

func TestOneRequestAlwaysGetsThrough(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(110)
		for request := range 3 {
			endStep := p.mustGrow(t, request, 10*percent)
			endHook := p.mustGrow(t, request, 10*percent)
			endStep()
			synctest.Wait()

			if other, _ := p.newClaim(t, "other"); other.TryGrow(percent) {
				t.Fatal("another request has got memory while the first still has some")
			}
			endHook()
			synctest.Wait()
		}
	})
}

func TestLoneRequestPassesBackgroundWork(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(93)
		p.mustGrow(t, nil, percent)

		p.BeginRequest()
		claim, _ := p.newClaim(t, "request")
		claim.Began = p.Mark()
		if !claim.TryGrow(percent) {
			t.Error("the only request has got no memory")
		}

		p.BeginRequest()
		if claim.TryGrow(percent) {
			t.Error("it has got more beside another request")
		}
	})
}

func TestGarbageOnlyDelaysClaims(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(60)
		for i := range 10 {
			p.update(func() { p.garbage = 35 })
			claim, _ := p.newClaim(t, nil)
			if !claim.TryGrow(2 * percent) {
				t.Errorf("copy %d was dropped, want it kept after a collection", i)
			}
		}
	})
}

func TestWaitingClaimNoticesFreedMemory(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(95)
		p.mustGrow(t, nil, percent)
		time.AfterFunc(time.Second, func() { p.update(func() { p.live = 50 }) })

		claim, _ := p.newClaim(t, nil)
		began := time.Now()
		if err := claim.Grow(t.Context(), percent, MaxWait); err != nil || time.Since(began) > 2*time.Second {
			t.Errorf("Grow = %v after %v, want memory soon after one second", err, time.Since(began))
		}
	})
}

func TestReadAll(t *testing.T) {
	for _, length := range []int{0, 1, 512, 513, SmallBody, 3*SmallBody + 1} {
		want := bytes.Repeat([]byte("0123456"), length)[:length]
		for _, declared := range []int{-1, 0, length / 2, length, 2 * length} {
			got, err := ReadAll(iotest.HalfReader(bytes.NewReader(want)), int64(declared))
			if !bytes.Equal(got, want) || err != nil {
				t.Errorf("%d bytes, declared as %d: got %d and %v, want all", length, declared, len(got), err)
			}
		}
	}

	for cause, want := range map[error]string{io.ErrUnexpectedEOF: "start", ErrShort: ""} {
		got, err := ReadAll(io.MultiReader(bytes.NewBufferString("start"), iotest.ErrReader(cause)), -1)
		if string(got) != want || !errors.Is(err, cause) {
			t.Errorf("got %q and %v, want %q and %v", got, err, want, cause)
		}
	}
}
