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
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// restoreWarnings returns the warnings of a restore that may bring back what was revoked.
func (w *world) restoreWarnings(backup []byte) (lint.Findings, error) {
	plan, err := history.PlanRestore(bytes.NewReader(backup), history.RestoreOptions{
		Credentials:    history.Restore,
		Revocations:    w.Revocations(w.db()),
		SealerOfBackup: w.Sealer.(*keyring.Keyring).SealerOfBackup,
	})
	if err != nil {
		return nil, err
	}
	return plan.Warnings, nil
}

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

	const reason = ", which was deleted, replaced or restricted after the backup"
	for target, want := range map[*world][]string{
		w: {
			"the restore revives key default/deleted" + reason,
			"the restore revives key default/expiring" + reason,
			"the restore revives key default/replaced" + reason,
			"the restore revives secret default/s" + reason,
			"the restore revives token ci" + reason,
		},
		other: {
			"the backup is of another cluster, so it is unknown which of its keys and tokens were revoked after it; the restore makes these valid: " +
				"key default/deleted, key default/expiring, key default/extended, key default/replaced, key default/tagged, token ci",
		},
	} {
		got, err := target.restoreWarnings(backup.Bytes())
		if diff := cmp.Diff(want, got.Messages()); diff != "" || err != nil {
			t.Errorf("error %v; warnings (-want +got):\n%s", err, diff)
		}
	}

	var empty bytes.Buffer
	if _, err := other.db().Backup(&empty, time.Now()); err != nil {
		t.Fatal(err)
	}

	switch got, err := w.restoreWarnings(empty.Bytes()); {
	case err != nil:
		t.Errorf("warnings for an empty backup: %v", err)
	case len(got) != 1:
		t.Errorf("warnings for an empty backup = %q, want one warning", got)
	case !strings.Contains(got[0].Message, "has no resources"):
		t.Errorf("warning for an empty backup = %q, want it to say that it has no resources", got[0].Message)
	}

	_, err := w.restoreWarnings(backup.Bytes()[:backup.Len()-9])
	if resource.CodeOf(err) != resource.ValidationFailed {
		t.Errorf("warnings for a truncated backup = %v, want ValidationFailed", err)
	}
}
