package history_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/change/history"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func TestRestoreWarnsOfRevivedCredentials(t *testing.T) {
	t.Parallel()
	key := func(name, value string, days int, tags ...string) change.Change {
		k := &resource.APIKey{
			Name: name, Namespace: "default", Consumer: "ada", Value: "long-enough-value-" + name + value, Tags: tags,
		}
		if days != 0 {
			k.ExpiresAt.Time = time.Now().AddDate(0, 0, days).Truncate(time.Second)
		}
		return put(k)
	}

	token := func(role string) change.Change {
		return put(&resource.Token{
			Name: "ci", Role: role, Namespaces: []string{"*"}, Value: "a-token-that-is-long-enough",
		})
	}

	w := newWorld(t)
	w.mustApplyAs(
		"", put(&resource.Consumer{Name: "ada", Namespace: "default"}), token("admin"), secret("s", "old"),
		secret("same", "old"),
		key("deleted", "", 0), key("replaced", "", 0), key("expiring", "", 0), key("extended", "", 1),
		key("expired", "", -1), key("tagged", "", 0),
	)

	var backup bytes.Buffer
	if _, err := w.db().Backup(&backup, time.Now()); err != nil {
		t.Fatal(err)
	}
	w.mustApplyAs("", token("read"), secret("s", "new"), key("added", "", 0),
		del("key", "deleted"), key("replaced", "2", 0), key("expiring", "", -1), key("extended", "", 9),
		del("key", "expired"), key("tagged", "", 0, "tag"))

	other := newWorld(t)
	if err := other.Store.(*changetest.Store).Apply(state.Command{ClusterID: "other"}).Err; err != nil {
		t.Fatal(err)
	}

	for db, want := range map[*state.DB][]string{
		w.db(): {
			"the restore revives key default/deleted, which was deleted after the backup",
			"the restore revives key default/expiring, which was given an earlier expiry after the backup",
			"the restore revives key default/replaced, which was replaced after the backup",
			"the restore revives secret default/s, which was replaced after the backup",
			"the restore revives token ci, which was given other rights after the backup",
		},
		other.db(): {
			"the backup is of another cluster, so it is unknown which of its keys and tokens were revoked after it; the restore makes these valid: " +
				"key default/deleted, key default/expiring, key default/extended, key default/replaced, key default/tagged, token ci",
		},
	} {
		got, err := history.RestoreWarnings(db, bytes.NewReader(backup.Bytes()), false)
		if diff := cmp.Diff(want, got.Messages()); diff != "" || err != nil {
			t.Errorf("error %v; warnings (-want +got):\n%s", err, diff)
		}
	}

	var empty bytes.Buffer
	if _, err := other.db().Backup(&empty, time.Now()); err != nil {
		t.Fatal(err)
	}

	switch got, err := history.RestoreWarnings(w.db(), &empty, false); {
	case err != nil:
		t.Errorf("RestoreWarnings for an empty backup: %v", err)
	case len(got) != 1:
		t.Errorf("RestoreWarnings for an empty backup = %q, want one warning", got)
	case !strings.Contains(got[0].Message, "has no resources"):
		t.Errorf("warning for an empty backup = %q, want it to say that it has no resources", got[0].Message)
	}

	_, err := history.RestoreWarnings(w.db(), bytes.NewReader(backup.Bytes()[:backup.Len()-9]), false)
	if resource.CodeOf(err) != resource.ValidationFailed {
		t.Errorf("RestoreWarnings for a truncated backup = %v, want ValidationFailed", err)
	}
}

func TestRestoreNamesLiftedSuspensions(t *testing.T) {
	t.Parallel()
	consumer := func(name string, suspended bool) change.Change {
		return put(&resource.Consumer{Name: name, Namespace: "default", Suspended: suspended})
	}

	w := newWorld(t)
	w.mustApplyAs(
		"",
		consumer("active", false),
		consumer("always", true),
		consumer("paid", true),
		consumer("unpaid", false),
	)
	var backup bytes.Buffer
	if _, err := w.db().Backup(&backup, time.Now()); err != nil {
		t.Fatal(err)
	}

	w.mustApplyAs(
		"",
		consumer("paid", false),
		consumer("unpaid", true),
		consumer("new", false),
		consumer("spammer", true),
	)

	got, err := history.RestoreWarnings(w.db(), &backup, false)

	want := []string{
		"the restore deletes consumer default/spammer with its suspension, so it can sign up again",
		"the restore lifts the suspension of consumer default/unpaid",
	}
	if diff := cmp.Diff(want, got.Messages()); diff != "" || err != nil {
		t.Errorf("error %v; warnings (-want +got):\n%s", err, diff)
	}
}
