package change

import (
	"bytes"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// addRevocationNotes sets [Planned.Notes] for the domains with clientCA that ops change. effects has an item for each
// of ops.
func addRevocationNotes(r *state.Reader, ops []state.Op, effects []Planned) error {
	byNamespace := map[string]*namespaceVerifiers{}
	for i, op := range ops {
		if op.Key.Kind != "domain" || !effects[i].Changed || !mayHaveClientCA(op.Data) {
			continue
		}

		namespace := op.Key.Namespace
		if byNamespace[namespace] == nil {
			verifiers, err := verifiersAfter(r, ops, namespace)
			if err != nil {
				return err
			}
			byNamespace[namespace] = verifiers
		}

		verifiers := byNamespace[namespace]
		if verifier := verifiers.byKey[op.Key]; verifier != nil {
			effects[i].Notes = verifier.CoverageNotes(verifiers.all)
		}
	}
	return nil
}

// mayHaveClientCA avoids decoding most domains.
func mayHaveClientCA(data []byte) bool { return bytes.Contains(data, []byte(`"clientCA"`)) }

// namespaceVerifiers has the verifiers of a namespace's domains with clientCA.
type namespaceVerifiers struct {
	all   []*clientcert.Verifier
	byKey map[resource.Key]*clientcert.Verifier
}

// verifiersAfter returns the verifiers that a namespace has once ops are applied.
func verifiersAfter(r *state.Reader, ops []state.Op, namespace string) (*namespaceVerifiers, error) {
	records := map[resource.Key]state.Record{}
	for rec, err := range r.List("domain", namespace) {
		if err != nil {
			return nil, err
		}
		records[rec.Key] = rec
	}
	for _, op := range ops {
		if op.Key.Kind == "domain" && op.Key.Namespace == namespace {
			records[op.Key] = state.Record{Key: op.Key, Data: op.Data} // a deletion has no data
		}
	}

	verifiers := &namespaceVerifiers{byKey: map[resource.Key]*clientcert.Verifier{}}
	for key, rec := range records {
		if !mayHaveClientCA(rec.Data) {
			continue
		}
		obj, err := rec.Object()
		if err != nil {
			return nil, err
		}

		if verifier := clientcert.NewVerifier(obj.(*resource.Domain)); verifier != nil {
			verifiers.all = append(verifiers.all, verifier)
			verifiers.byKey[key] = verifier
		}
	}
	return verifiers, nil
}
