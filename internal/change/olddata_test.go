package change_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// replaceListedNamespace makes the listings of the project shop say that its only resource, the namespace default, had
// other JSON.
func (f *fleet) replaceListedNamespace(before, after string) {
	f.Helper()
	digest := func(text string) string { return fmt.Sprintf("%.12x", sha256.Sum256([]byte(text))) }

	for name, digests := range map[string]struct{ before, after string }{
		"namespace//default": {digest(before), digest(after)},
		"project//shop":      {digest("namespace" + digest(before)), digest("namespace" + digest(after))},
	} {
		key := resource.Key{Kind: state.Listed, Namespace: "resource", Name: name}
		rec, _, err := f.store.DB().Get(key)
		if err != nil || !bytes.Contains(rec.Data, []byte(digests.before)) {
			f.Fatalf("the listing %s is %s, %v; want the digest %s in it", name, rec.Data, err, digests.before)
		}

		data := bytes.ReplaceAll(rec.Data, []byte(digests.before), []byte(digests.after))
		f.propose(state.Command{Ops: []state.Op{{Key: key, Data: data}}})
	}
}

func TestUpgradeIsNoEditOfListedNamespace(t *testing.T) {
	t.Parallel()
	const (
		head = `{"name":"default","denyByDefault":true,`
		tail = `"preserveHost":true,"errors":"json"}`
	)

	for _, retired := range []string{
		`"strictPaths":true,"strictGuards":true,`, `"strictPaths":true,`, `"strictGuards":true,`,
	} {
		f := newFleet(t)
		files := filesOf("shop", []resource.Object{resource.SafeNamespace("default")})
		f.must(f.LoadFiles(t.Context(), "A", files, change.LoadEdits))
		f.replaceListedNamespace(head+tail, head+retired+tail)

		edited := resource.SafeNamespace("default")
		edited.Tags = []string{"manual"}
		f.must(f.Apply(f.adminContext(), change.Change{Object: edited}))

		f.must(f.LoadFiles(t.Context(), "A", files, change.LoadEdits))

		got, _, err := state.Load[*resource.Namespace](f.store.DB(), edited.Key())
		if err != nil || len(got.Tags) != 1 {
			t.Errorf("listed with %s the namespace is %+v, %v after a start; want its tag", retired, got, err)
		}
	}
}
