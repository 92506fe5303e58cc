package divide

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestDivide: each part fits into a change, and has before it, or in its dry run, whatever it needs.
func TestDivide(t *testing.T) {
	mark.Bulky(t)
	ops := []Op{{Delete: resource.Key{Kind: "key", Namespace: "a", Name: "old"}}}
	put := func(obj resource.Object) { ops = append(ops, Op{Put: obj}) }
	sign := []byte(`[{"jwt":{"secret":"sign"}}]`)
	put(&resource.Namespace{Name: "a", Use: []byte(`[{"jwt":{"secret":"sign"}},{"module":"m"}]`)})
	for i := range 10_000 {
		put(&resource.Domain{Name: fmt.Sprint("d", i), Namespace: "a"})
	}

	for i := range 12_000 {
		consumer := fmt.Sprint("c", i/2)
		put(&resource.APIKey{Name: fmt.Sprint("k", i), Namespace: "a", Consumer: consumer})
		if i%2 == 0 {
			put(&resource.Consumer{Name: consumer, Namespace: "a"})
		}
	}

	for i := range 24 {
		put(&resource.Document{
			ID: fmt.Sprint(i), Collection: "c", Namespace: "a", Data: []byte(strings.Repeat("1", 1<<20)),
		})
	}

	put(&resource.Collection{Name: "c", Namespace: "a"})
	for i := range 11_000 {
		put(&resource.Route{Name: fmt.Sprint("r", i), Namespace: "a", Service: "s", Use: sign})
	}
	put(&resource.Service{Name: "s", Namespace: "a"})
	put(&resource.Module{Name: "m", Namespace: "a"})

	secret := &resource.Secret{Name: "sign", Namespace: "a"}
	put(secret)
	batches, err := Limits{}.Split(ops)
	if err != nil {
		t.Fatal(err)
	}

	sent := map[int]bool{}
	for i, batch := range batches {
		there, size := map[resource.Key]bool{}, 0
		for _, n := range batch.DryRunIndexes {
			if obj := ops[n].Put; obj != nil {
				data, err := resource.Encode(obj)
				if err != nil {
					t.Fatal(err)
				}
				there[obj.Key()], size = true, size+len(data)
			}
		}
		if len(there) > MaxOperations || size > maxBytes {
			t.Errorf("part %d has %d operations with %d bytes", i, len(there), size)
		}

		for _, n := range batch.DryRunIndexes {
			if !sent[n] && !slices.Contains(batch.OpIndexes, n) {
				t.Fatalf("part %d needs %s, which is not sent before", i, ops[n].Put.Key())
			}
		}

		for _, n := range batch.OpIndexes {
			sent[n] = true
			if ops[n].Put == nil {
				continue
			}

			for _, ref := range ops[n].Put.References() {
				if !there[ref.Target] {
					t.Fatalf("part %d has %s, and not %s", i, ops[n].Put.Key(), ref.Target)
				}
			}

			if _, ok := ops[n].Put.(*resource.Route); ok && !there[secret.Key()] {
				t.Fatalf("part %d has %s, and not its secret", i, ops[n].Put.Key())
			}
		}
	}
	if len(sent) != len(ops) || len(batches) != 6 {
		t.Errorf("%d of %d operations are sent, in %d parts", len(sent), len(ops), len(batches))
	}
}
