package reconcile

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/controller/internal/dgate"
	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

func TestRestoreIsNoticedAmongChanges(t *testing.T) {
	var restored atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		index, data := "1", "[]"
		if restored.Load() {
			index = "2"
		}
		if restored.Load() && r.URL.Path == "/dgate/history" {
			data = `[{"index": 2, "changes": []}]`
		}
		w.Header().Set("X-DGate-Index", index)
		io.WriteString(w, `{"data": `+data+`}`)
	}))
	defer node.Close()

	client := dgate.NewClient("", func() []string { return []string{node.Listener.Addr().String()} })
	l := &leader{
		Controller: &Controller{},
		syncer:     dgate.NewSyncer(client, dgate.NewInstances(client, nil)),
		lastRead:   newSnapshot(object.Map{}),
		lastAudit:  time.Now().Add(time.Hour), // no periodic audit is due, however slowly the test runs
	}
	if err := l.syncer.Sync(t.Context(), translate.Input{Objects: l.lastRead}, true).Err; err != nil {
		t.Fatal(err)
	}

	for _, wantAudit := range []bool{false, true} {
		restored.Store(wantAudit)

		// A starved node can miss the timeout of a poll, and is asked again.
		var needsSync, isAudit bool
		for attempt := 0; attempt < 5 && !isAudit; attempt++ {
			l.changed = map[object.Ref]bool{{Kind: "Ingress", Name: "edited"}: true}
			needsSync, isAudit = l.dueWork(t.Context())
		}
		if !needsSync || isAudit != wantAudit {
			t.Errorf("after an edit, dueWork = %t, %t, want true, %t", needsSync, isAudit, wantAudit)
		}
	}
}
