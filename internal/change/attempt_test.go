package change_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func TestPastExpiryGetsWarning(t *testing.T) {
	w := change.Writer{Trusted: true, Store: changetest.New(t)}
	_, err := w.Put(t.Context(), &resource.Consumer{Name: "ada", Namespace: "default"}, state.Condition{})
	if err != nil {
		t.Fatal(err)
	}

	for end, want := range map[time.Time][]string{
		time.Unix(1, 0):           {"key k: its expiresAt is in the past"},
		time.Now().Add(time.Hour): nil,
		{}:                        nil,
	} {
		key := &resource.APIKey{
			Name:      "k",
			Namespace: "default",
			Consumer:  "ada",
			Value:     "0123456789abcdef",
			ExpiresAt: resource.Time{Time: end},
		}
		result, err := w.Put(t.Context(), key, state.Condition{})
		if diff := cmp.Diff(want, result.Warnings.Messages()); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", end, err, diff)
		}
	}
}
