package outcomes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// testLog is the log of a single node.
type testLog struct {
	*changetest.Store
	losesNextOutcome bool // the next write is applied, but its proposer does not learn that
}

func (*testLog) Barrier(context.Context) error { return nil }

func (l *testLog) Propose(ctx context.Context, ops ...state.Op) (state.Outcome, error) {
	outcome, err := l.Store.Propose(ctx, ops...)
	if l.losesNextOutcome && ops[0].Key.Kind == state.RequestOutcome {
		l.losesNextOutcome = false
		return state.Outcome{}, resource.Errorf(resource.OutcomeUnknown, "the leader is gone")
	}
	return outcome, err
}

func newStore(t *testing.T) (*Store, *testLog) {
	log := &testLog{Store: changetest.New(t)}
	kek := keyring.NewKEK()
	keys := keyring.New(log, keyring.Source{Keys: func() []*keyring.KEK { return []*keyring.KEK{kek} }})
	return &Store{Log: log, Keys: keys, MaxSize: 20_000}, log
}

func requestOf(user, id string) Request {
	return Request{
		Namespace: "default", ID: user + id, Accounts: []string{user}, Fingerprint: []byte("same"), TTL: time.Hour,
	}
}

func mustClaim(t *testing.T, s *Store, req Request) *Claim {
	t.Helper()
	claim, earlier, err := s.Claim(t.Context(), req)
	if claim == nil {
		t.Fatalf("%s: got %+v and %v, want the claim", req.ID, earlier, err)
	}
	return claim
}

func sizeOf(t *testing.T, db *state.DB, account string) (size int64) {
	t.Helper()
	err := db.View(func(r *state.Reader) error {
		size = r.AccountSize(account)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return size
}

func TestOneUserDoesNotFillTheStorage(t *testing.T) {
	s, log := newStore(t)
	for i := 0; ; i++ {
		claim, _, err := s.Claim(t.Context(), requestOf("ada", fmt.Sprint(i)))
		if errors.Is(err, ErrFull) {
			break
		}
		if err != nil || i == 100 {
			t.Fatalf("key %d: got %v, want ErrFull by now", i, err)
		}
		claim.Complete(&Response{Status: 201})
	}

	if got := sizeOf(t, log.DB(), "ada"); got < s.MaxSize/2 || got > s.MaxSize/2+1000 {
		t.Errorf("ada has %d bytes, want half of %d", got, s.MaxSize)
	}
	if _, earlier, err := s.Claim(t.Context(), requestOf("ada", "0")); earlier == nil || earlier.Response == nil {
		t.Errorf("a repetition got %+v and %v, want the response", earlier, err)
	}

	mustClaim(t, s, requestOf("bob", "0")).Release()
	if got := sizeOf(t, log.DB(), "bob"); got != 0 {
		t.Errorf("bob has %d bytes after a release, want 0", got)
	}

	// Any write deletes what has expired.
	log.PassTime(2 * time.Hour)
	if _, err := log.Propose(t.Context(), state.Op{Key: resource.Key{Kind: state.Job, Name: "any"}}); err != nil {
		t.Fatal(err)
	}
	if got := sizeOf(t, log.DB(), totalAccount); got != 0 {
		t.Errorf("%d bytes are left after the TTL, want 0", got)
	}
}

func TestResponsesArePrivate(t *testing.T) {
	s, log := newStore(t)
	claim := mustClaim(t, s, requestOf("ada", "0"))
	claim.Complete(&Response{Status: 201, Header: map[string][]string{"X-Token": {"a-new-secret"}}})

	stored, found, err := log.DB().Get(claim.key)
	if !found || bytes.Contains(stored.Data, []byte("a-new-secret")) {
		t.Errorf("got the record %s and %v, want an encrypted one", stored.Data, err)
	}

	var backup bytes.Buffer
	if _, err := log.DB().Backup(&backup, time.Now()); err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(backup.Bytes(), []byte(state.RequestOutcome)) {
		t.Error("the backup has the record")
	}
}

func TestLongRequestKeepsItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newStore(t)
		req := requestOf("ada", "0")
		req.TTL = time.Second
		claim := mustClaim(t, s, req)
		defer claim.Release()

		time.Sleep(3 * leaseDuration)
		if _, earlier, err := s.Claim(t.Context(), req); earlier == nil || !earlier.IsRunning() {
			t.Errorf("got %+v and %v, want a running request", earlier, err)
		}
	})
}

func TestUncertainClaimIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log := newStore(t)
		log.losesNextOutcome = true
		if claim, _, err := s.Claim(t.Context(), requestOf("ada", "0")); claim != nil || err == nil {
			t.Fatalf("got %v and %v, want an error", claim, err)
		}

		synctest.Wait()
		mustClaim(t, s, requestOf("ada", "0")).Release()
	})
}
