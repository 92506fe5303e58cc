package state

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestInstancesAndSocketsNeedTheirLevel(t *testing.T) {
	t.Parallel()
	list, err := PutInstances(resource.Key{Kind: Instances, Namespace: "a", Name: "a"}, []string{"a:1"}, Condition{})
	if err != nil {
		t.Fatal(err)
	}

	for _, op := range []Op{
		list,
		put(t, &resource.Service{Name: "a", Namespace: "a", URLs: []string{"http://a"}, Instances: "a"}),
		put(t, &resource.Service{Name: "a", Namespace: "a", URLs: []string{"unix:/a.sock"}}),
	} {
		if got := (&Command{Ops: []Op{op}}).Level(); got != 16 {
			t.Errorf("%s needs level %d, want 16", op.Data, got)
		}
	}
}
