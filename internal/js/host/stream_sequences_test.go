package host_test

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/host/abort"
	"github.com/dgate-io/caddy-dgate/internal/js/host/encoding"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
)

//go:embed testdata/stream_sequences.js
var streamSequences string

// recordedSequences is the response of commit cd4c28af, whose streams are written in JavaScript, for a module that
// consists of streamSequences and this line:
//
//	export const requestHandler = async () => new Response((await record(0, 200)).join("\n"))
//
//go:embed testdata/stream_sequences.txt
var recordedSequences string

// Scripts see the same chunks, errors and callbacks as in the recording, in the same order.
func TestStreamSequences(t *testing.T) {
	t.Parallel()
	want := strings.Split(strings.TrimSpace(recordedSequences), "\n")
	h := hosttest.Host{
		Prelude: streamSequences,
		Globals: slices.Concat(stream.Globals(), abort.Globals(), encoding.Globals(), fetch.Globals()),
	}

	result, err := h.Eval(t, fmt.Sprintf("return record(0, %d)", len(want)))
	if err != nil {
		t.Fatalf("running the sequences: %v", err)
	}
	var got []string
	if err := json.Unmarshal([]byte(result), &got); err != nil {
		t.Fatalf("decoding the records: %v", err)
	}

	for seed := range want {
		if got[seed] != want[seed] {
			t.Errorf("seed %d:\n got %s\nwant %s", seed, got[seed], want[seed])
		}
	}
}
