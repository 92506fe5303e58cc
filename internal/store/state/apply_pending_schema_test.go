package state

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSchemaChangeOnTheWire(t *testing.T) {
	c := collection("c", `{"type":"object"}`)
	revalidated, validated, violating := put(t, c), document(t, "c", "d", `{}`, c), document(t, "c", "d", `{}`, c)
	revalidated.Revalidated = true
	validated.Pending, violating.Pending = Pending{Version: 7}, Pending{Version: 7, Violated: true}

	for _, op := range []Op{revalidated, validated, violating, {Key: PendingSchemaKey(c.Key()), Data: []byte(`{}`)}} {
		cmd := Command{Time: testTime, Ops: []Op{op}}
		data, err := cmd.Encode()
		if err != nil {
			t.Fatal(err)
		}

		got, err := Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(cmd.Ops, got.Ops); diff != "" {
			t.Errorf("operations (-want +got):\n%s", diff)
		}
	}
}
