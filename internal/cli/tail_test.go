package cli_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

func TestTail(t *testing.T) {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.Local)
	batches := []tail.Batch{{}, {Missed: 2, Events: []tail.Event{
		{Time: at, Node: "n1", Module: "hi", Level: "info", Message: "{\n\ta: 1\x1b\n}\n"},
		{
			Time:   at,
			ID:     "7",
			Node:   "n1",
			Method: "GET",
			Host:   "a.test",
			Path:   "/a\nb",
			Status: 200,
			Took:   1500 * time.Microsecond,
			Route:  "hi",
		},
	}}}

	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-DGate-Index", "1")
		for _, batch := range batches {
			_ = json.NewEncoder(w).Encode(batch)
		}
	}))
	defer srv.Close()

	got := (&shell{url: srv.URL, dir: t.TempDir()}).run(t, "tail")
	want := result{0, `12:00:00.000 n1 info hi: {
      a: 1�
  }
12:00:00.000 n1 200 1.5ms GET a.test/a�b → hi · id 7
… 2 more
`, "waiting for requests; press Ctrl+C to stop\n"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("tail (-want +got):\n%s", diff)
	}
}

// The first connection after a reload can reach the old listener, which closes it without a response.
func TestTailReconnectsPastOldListener(t *testing.T) {
	var requests atomic.Int32
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-DGate-Index", "1")
		switch requests.Add(1) {
		case 1:
			_ = json.NewEncoder(w).Encode(map[string]bool{"reconnect": true})
		case 2:
			panic(http.ErrAbortHandler)
		default:
			_ = json.NewEncoder(w).Encode(tail.Batch{Missed: 7})
		}
	}))
	defer srv.Close()
	if got := (&shell{url: srv.URL, dir: t.TempDir()}).run(t, "tail"); got.Code != 0 || got.Stdout != "… 7 more\n" {
		t.Errorf("tail past a closed connection = %+v, want exit code 0 and '… 7 more' from the next one", got)
	}
}

func TestTailSaysWhyTheServerEndsIt(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-DGate-Index", "1")
		_ = json.NewEncoder(w).Encode(tail.Batch{Error: "the token me was changed"})
	}))
	defer srv.Close()

	got := (&shell{url: srv.URL, dir: t.TempDir()}).run(t, "tail -o json")
	want := result{0, "", "the server ended the stream: the token me was changed\n"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("tail (-want +got):\n%s", diff)
	}
}

func TestTailRejectsUnknownRouteOrNamespace(t *testing.T) {
	sh := newShell(t, nil)
	for line, want := range map[string]string{
		"tail --route zz": "400 error from server: route not found: zz\n",
		"tail -n zz":      "400 error from server: namespace not found: zz\n",
	} {
		if diff := cmp.Diff(result{1, "", want}, sh.run(t, line)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", line, diff)
		}
	}
}
