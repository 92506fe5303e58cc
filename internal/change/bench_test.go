package change_test

import (
	"fmt"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// BenchmarkPut compares what a writer adds to a proposal with the proposal alone, without a log.
func BenchmarkPut(b *testing.B) {
	store := changetest.New(b)
	w := change.Writer{Trusted: true, Store: store, Sealer: &sealer{}}
	free := collection("free", "")
	strict := collection(
		"strict",
		`{"type":"object","required":["n"],"properties":{"n":{"type":"integer"},"name":{"type":"string","maxLength":20}}}`,
	)
	if _, err := w.Apply(b.Context(), change.Change{Object: free}, change.Change{Object: strict}); err != nil {
		b.Fatal(err)
	}

	data := func(i int) string { return fmt.Sprintf(`{"n":%d,"name":"somebody"}`, i) }
	put := func(b *testing.B, obj resource.Object) {
		if _, err := w.Put(b.Context(), obj, state.Condition{}); err != nil {
			b.Fatal(err)
		}
	}

	for _, bb := range []struct {
		name string
		one  func(b *testing.B, i int)
	}{
		{"document, proposed only", func(b *testing.B, i int) {
			op, err := state.Put(document("free", "a", data(i)), state.Condition{})
			if err != nil {
				b.Fatal(err)
			}
			if out, err := store.Propose(b.Context(), op); err != nil || out.Err != nil {
				b.Fatalf("proposing a document: error %v, error in the outcome %v; want neither", err, out.Err)
			}
		}},
		{"document", func(b *testing.B, i int) { put(b, document("free", "a", data(i))) }},
		{"document with a schema", func(b *testing.B, i int) { put(b, document("strict", "a", data(i))) }},
		{"secret", func(b *testing.B, i int) { put(b, secret(data(i))) }},
	} {
		b.Run(bb.name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				bb.one(b, i)
			}
		})
	}
}

// BenchmarkPutSecret stores a secret beside many routes whose policies do not need it.
func BenchmarkPutSecret(b *testing.B) {
	w := change.Writer{Trusted: true, Store: changetest.New(b), Sealer: &sealer{}}
	if _, err := w.Put(b.Context(), service("s", "http://a"), state.Condition{}); err != nil {
		b.Fatal(err)
	}

	for part := range 10 {
		changes := make([]change.Change, 10_000)
		for i := range changes {
			name := fmt.Sprintf("r%d", part*len(changes)+i)
			changes[i].Object = &resource.Route{
				Name: name, Namespace: "default", Paths: []string{"/" + name}, Methods: []string{"GET"}, Service: "s",
				Use: []byte(
					`[{"cors":{"origins":["https://a.example"]}},{"jwt":{"secret":"other","issuer":"https://b.example"}}]`,
				),
			}
		}

		if _, err := w.Apply(b.Context(), changes...); err != nil {
			b.Fatal(err)
		}
	}

	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if _, err := w.Put(b.Context(), secret(fmt.Sprint(i)), state.Condition{}); err != nil {
			b.Fatal(err)
		}
	}
}
