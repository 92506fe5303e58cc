package revocation_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/history"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// siteWithAda returns a site with the consumer of all keys.
func siteWithAda(t *testing.T) *site {
	t.Helper()
	t.Parallel()
	s := newSite(t, keyring.NewKEK())
	s.apply("file", consumer("ada", false))
	return s
}

func (s *site) wantRecords(when string, want int) {
	s.Helper()
	if got := len(s.records(state.Revocation)); got != want {
		s.Errorf("%s: got %d records, want %d", when, got, want)
	}
}

func TestFilesApplyTheRestAndSaySo(t *testing.T) {
	s := siteWithAda(t)
	s.apply("file", apiKey("leaked", 0), secret("signing", "one"))
	s.apply("command", apiKey("leaked", 0).Key(), secret("signing", "two"))

	results := s.apply("file", apiKey("leaked", 0), apiKey("new", 1), secret("signing", "one"))
	s.wantAllowed("after the files", "key 2", "secret signing two")

	const note = "[what was revoked by hand stays revoked: key default/leaked, secret default/signing]"
	var got []string
	for _, result := range results.Each {
		got = append(got, fmt.Sprint(result.Changed, result.Notes))
	}
	if want := []string{"false " + note, "true []", "false " + note}; !slices.Equal(got, want) {
		t.Errorf("got the results %q, want %q", got, want)
	}
	if len(results.Warnings) > 0 {
		t.Errorf("got the warnings %q, want none, because they stop a pipeline", results.Warnings)
	}
}

func TestFilesCanStillTakeRights(t *testing.T) {
	s := siteWithAda(t)
	inNamespaces := func(name string, value int, role string, namespaces ...string) *resource.Token {
		limited := token(name, value, role)
		limited.Namespaces = namespaces
		return limited
	}

	s.apply("file", &resource.Namespace{Name: "shop"},
		token("replaced", 0, "admin"), inNamespaces("lowered", 1, "write", "default", "shop"))
	s.apply("command", token("replaced", 2, "admin"), inNamespaces("lowered", 1, "keys", "default", "shop"))
	s.apply("file", inNamespaces("replaced", 0, "read", "shop"), inNamespaces("lowered", 1, "write", "shop"))

	var got []string
	for _, obj := range s.list("token") {
		stored := obj.(*resource.Token)
		got = append(got, fmt.Sprint(stored.Name, " ", stored.Hash[63:], " ", stored.Role, " ", stored.Namespaces))
	}
	if want := []string{"lowered 2 keys [shop]", "replaced 3 read [shop]"}; !slices.Equal(got, want) {
		t.Errorf("got the tokens %q, want %q", got, want)
	}
}

func TestKeptRevocationsGiveNoWarning(t *testing.T) {
	s := siteWithAda(t)
	tagged := apiKey("replaced", 1)
	tagged.Tags = []string{"laptop"}
	files := []any{resource.InProject(apiKey("expired", 0), "shop"), resource.InProject(tagged, "shop")}
	s.apply("file", files...)
	s.apply("command", expired(apiKey("expired", 0)), apiKey("replaced", 2))

	if got := s.apply("file", files...).Warnings; len(got) > 0 {
		t.Errorf("got the warnings %q, want none", got)
	}
	s.wantAllowed("after the files", "key 3")
}

func TestRenamingUndoesNoRevocation(t *testing.T) {
	s := siteWithAda(t)
	keyOf := func(owner string) *resource.APIKey {
		key := apiKey("of-bob", 5)
		key.Consumer = owner
		return key
	}
	ada, bob := passwordLine("ada", 0), passwordLine("bob", 0)

	s.apply("file",
		consumer("bob", false), keyOf("bob"), apiKey("a", 0), secret("staff", ada+bob), secret("signing", "one"))
	s.apply("command", consumer("bob", true), apiKey("a", 1), secret("staff", ada), secret("signing", "two"))

	renamed := []any{
		consumer("robert", false), keyOf("robert"), apiKey("b", 0), secret("users", ada+bob), secret("token", "one"),
	}
	want := []string{"key 2", "key 6", "secret token two", "secret users " + strings.TrimSpace(ada)}
	s.apply("file", append(renamed,
		consumer("bob", true).Key(), apiKey("a", 0).Key(), secret("staff", "").Key(), secret("signing", "").Key())...)
	s.wantAllowed("after the renaming", want...)

	s.forget()
	s.apply("file", renamed...)
	s.apply("file", secret("unrelated", "one"))
	s.wantAllowed("later", slices.Insert(want, 3, "secret unrelated one")...)
}

// Files of an earlier release could lift a suspension. The history then shows that it is over.
func TestRevocationThatFilesHaveUndoneIsOver(t *testing.T) {
	t.Parallel()
	s := newSite(t, keyring.NewKEK())
	suspend, err := state.Put(consumer("bob", true), state.Condition{})
	s.must(err)
	lift, err := state.Put(consumer("bob", false), state.Condition{})
	s.must(err)
	s.commitUnrecorded("command", suspend)
	s.commitUnrecorded("file", lift)

	s.apply("file", consumer("bob", true))
	s.apply("file", consumer("bob", false))
	s.wantAllowed("after files have lifted their own suspension", "consumer bob")
}

func TestSecretsCanBeStoredAfterDroppingUnreadable(t *testing.T) {
	s := siteWithAda(t)
	s.apply("file", secret("signing", "one"))
	s.apply("command", secret("signing", "two"))

	moved := newSite(t, keyring.NewKEK())
	var readable bytes.Buffer
	dropped, err := moved.keys.DropUnreadable(&readable, bytes.NewReader(s.backup()))
	s.must(err)
	if want := []string{"revocation default/secret/signing", "secret default/signing"}; !slices.Equal(dropped, want) {
		t.Errorf("got %q dropped, want %q", dropped, want)
	}

	moved.restore(readable.Bytes(), "")
	moved.apply("file", secret("signing", "two"))
	moved.wantAllowed("after the files", "secret signing two")
}

func TestOwnPutLiftsRevocation(t *testing.T) {
	s := siteWithAda(t)
	s.apply("file", apiKey("a", 0))
	s.apply("command", apiKey("a", 0).Key())
	s.apply("command", apiKey("b", 0))
	s.wantRecords("after the key has returned under another name", 0)

	s.apply("file", apiKey("b", 0).Key())
	s.apply("file", apiKey("a", 0))
	s.wantAllowed("after files have removed and restored it", "key 1")
}

func TestOnlyValuesOfFilesAreRecorded(t *testing.T) {
	s := siteWithAda(t)
	s.apply("", apiKey("issued", 0), apiKey("old", 1), consumer("customer", false))
	s.apply("", apiKey("issued", 0).Key(), consumer("customer", true))
	s.forget()
	s.apply("", apiKey("old", 1).Key())
	s.wantRecords("after a portal's changes", 0)

	s.apply("file", consumer("customer", false))
	s.wantAllowed("after files have adopted a suspended customer")

	s.apply("file", secret("signing", "of the file"))
	s.apply("", secret("signing", "first"))
	recorded := s.records(state.Revocation)
	s.apply("", secret("signing", "second"))
	if got := s.records(state.Revocation); fmt.Sprint(got) != fmt.Sprint(recorded) {
		t.Errorf("a further rotation has changed the records to %v, want %v", got, recorded)
	}
}

func TestRecordsAreUselessForGuessing(t *testing.T) {
	t.Parallel()
	var records [][]byte
	kek := keyring.NewKEK()
	for range 2 {
		s := newSite(t, kek)
		s.apply("file", secret("signing", "hunter2"))
		s.apply("command", secret("signing", "").Key())
		records = append(records, s.records(state.Revocation)[0].Data)
	}
	if bytes.Equal(records[0], records[1]) {
		t.Errorf("two stores have the same record for a value, %s; want nothing that a guess reproduces", records[0])
	}
}

func TestPreviewConfirmsNoGuess(t *testing.T) {
	s := siteWithAda(t)
	s.apply("file", apiKey("deleted", 0), apiKey("replaced", 1), secret("deleted", "a"), secret("replaced", "a"))
	s.apply("command",
		apiKey("deleted", 0).Key(), apiKey("replaced", 2), secret("deleted", "").Key(), secret("replaced", "b"),
	)

	preview := func(number int, text string) string {
		plan, err := s.Preview(s.from("file"), changesOf(
			apiKey("deleted", number), apiKey("replaced", number+1), secret("deleted", text), secret("replaced", text),
		)...)
		s.must(err)
		return fmt.Sprintf("%+v", plan)
	}
	right := preview(0, "a")
	if wrong := preview(7, "z"); right != wrong {
		t.Errorf("the revoked values get the plan\n%s\nwant that of other values:\n%s", right, wrong)
	}
	if want := "stays revoked: key default/deleted, secret default/deleted]"; !strings.Contains(right, want) {
		t.Errorf("got the plan %s, want %q", right, want)
	}
}

func TestDeletedNamespaceTakesRecordsAlong(t *testing.T) {
	s := siteWithAda(t)
	namespace := &resource.Namespace{Name: "staging"}
	signing := &resource.Secret{Name: "signing", Namespace: "staging", Data: "one"}
	s.apply("file", namespace, signing)
	backup := s.backup()

	s.apply("command", signing.Key())
	s.wantRecords("after the secret's deletion", 1)
	s.apply("command", namespace.Key())
	s.wantRecords("after the namespace's deletion", 0)

	s.apply("file", namespace, signing)
	s.wantAllowed("after the files", "secret signing one")

	s.apply("command", signing.Key(), namespace.Key())
	s.restore(backup, "")
	s.wantAllowed("after a restore", "secret signing one")
}

func TestRevocationBeforeUpgradeIsRecordedByFiles(t *testing.T) {
	t.Parallel()
	s := newSite(t, keyring.NewKEK())
	s.apply("file", consumer("ada", false), apiKey("leaked", 0))
	s.commitUnrecorded("command", state.Delete(apiKey("leaked", 0).Key(), state.Condition{}))
	s.wantRecords("before the upgrade", 0)

	for _, want := range []bool{true, false} {
		plan, err := s.Plan(s.from("file"), change.Change{Object: apiKey("leaked", 0)})
		s.must(err)
		if got := plan.Effects[0]; got.NeedsRecord != want || got.Changed {
			t.Errorf("got the effect %+v, want no change, and NeedsRecord: %t", got, want)
		}
		s.apply("file", apiKey("leaked", 0))
	}

	s.forget()
	s.apply("file", apiKey("renamed", 0))
	s.wantAllowed("after the history has forgotten the revocation")
}

func TestRevertedReleaseCanBeDeployedAgain(t *testing.T) {
	s := siteWithAda(t)
	s.apply("file", secret("signing", "one"))
	release := []any{apiKey("new", 0), secret("signing", "two")}
	s.must(s.revert(s.apply("file", release...).Transaction, history.Restore))
	s.wantAllowed("after the revert", "secret signing one")

	s.apply("file", release...)
	s.wantAllowed("after the second deployment", "key 1", "secret signing two")
}

func TestRestoreUndoesPruning(t *testing.T) {
	s := siteWithAda(t)
	s.apply("file", apiKey("pruned", 0), apiKey("leaked", 1))
	backup := s.backup()
	s.apply("file", apiKey("pruned", 0).Key())
	s.apply("command", apiKey("leaked", 1).Key())

	got := s.restore(backup, "").Messages()
	s.wantAllowed("after the restore", "key 1")
	if len(got) != 2 || !strings.HasSuffix(got[0], ": key default/leaked") || !strings.Contains(got[1], "pruned") {
		t.Errorf("got the warnings %q, want one about each key", got)
	}
}

func TestRestoreOfCredentialsKeepsRevocationsOfBackup(t *testing.T) {
	s := siteWithAda(t)
	s.apply("file", apiKey("leaked", 0))
	s.apply("command", expired(apiKey("leaked", 0)))
	s.forget()

	s.restore(s.backup(), history.Restore)
	s.apply("file", apiKey("leaked", 0))
	s.wantAllowed("after the files")
}

func TestRestoreOfWrongBackupCanBeCorrected(t *testing.T) {
	s := siteWithAda(t)
	older := s.backup()
	s.apply("", apiKey("issued", 0), apiKey("leaked", 1))
	newer := s.backup()
	s.apply("", apiKey("leaked", 1).Key())

	s.restore(older, "")
	s.restore(newer, "")
	s.wantAllowed("after the second restore", "key 1")
}

func TestRestoreOfBackupOlderThanHistory(t *testing.T) {
	s := siteWithAda(t)
	s.apply("", apiKey("kept", 0), apiKey("leaked", 1))
	backup := s.backup()
	s.apply("", apiKey("leaked", 1).Key())
	s.forget()

	for _, when := range []string{"after the restore", "after its repetition"} {
		s.restore(backup, "")
		s.wantAllowed(when, "key 1")
	}
}

func TestRestoreLocksNoOperatorOut(t *testing.T) {
	s := siteWithAda(t)
	s.apply("command", token("old", 0, resource.RoleAdmin))
	backup := s.backup()
	s.apply("command", token("new", 1, resource.RoleAdmin), token("old", 0, "").Key())
	s.apply("command", consumer("spammer", true))

	s.restore(backup, "")
	s.wantAllowed("after the restore", "token 2 reads", "token 2 writes")
	if got := s.list("consumer"); len(got) != 2 {
		t.Errorf("got %d consumers, want the suspended one too, which could otherwise sign up again", len(got))
	}
}

func TestLostEncryptionKeyRevivesNothing(t *testing.T) {
	s := siteWithAda(t)
	s.apply("file", apiKey("leaked", 0))
	s.apply("command", apiKey("leaked", 0).Key())
	s.forget()

	moved := s.onNewMachine(keyring.NewKEK())
	moved.apply("file", apiKey("leaked", 0), apiKey("other", 1))
	moved.wantAllowed("after the files", "key 2")

	moved.apply("command", apiKey("leaked", 2))
	moved.wantRecords("after the key has got a new value by hand", 0)
}
