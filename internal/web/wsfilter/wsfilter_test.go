package wsfilter

import (
	"bytes"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"
	"github.com/google/go-cmp/cmp"
)

// recorder is a handler. It forwards messages unchanged, and replies to "ask".
type recorder struct {
	streams [2]bool // by sender
	seen    []string
	aborted chan struct{}

	budget *Budget // by default, one of freeBytes
	lanes  [2]Lane
}

func (r *recorder) Begin(sender Sender) (Rules, *Close) {
	if r.budget == nil {
		r.budget = NewBudget(freeBytes, freeBytes)
	}
	return Rules{
		MaxSize: 4 * freeBytes, Inspect: !r.streams[sender], Timeout: time.Hour,
		Budget: r.budget, Lane: &r.lanes[sender],
	}, nil
}

func (r *recorder) Handle(_ Sender, message Message) Verdict {
	r.seen = append(r.seen, string(message.Data))
	if string(message.Data) == "ask" {
		return Verdict{Message: message, Replies: []Message{{Data: []byte("answer"), IsText: true}}}
	}
	return Verdict{Message: message}
}

func (*recorder) Count(Sender, Result) {}

func (r *recorder) Abort() {
	if r.aborted != nil {
		close(r.aborted)
	}
}

func (*recorder) Overloaded(error) {}

// newFilter returns a filter for a client that sends input, and what that client receives.
func newFilter(input io.Reader, handler Handler) (*Conn, *bytes.Buffer) {
	received := new(bytes.Buffer)
	client := struct {
		io.ReadCloser
		io.Writer
	}{io.NopCloser(input), received}
	return New(client, nil, handler), received
}

func clientFrame(op ws.OpCode, fin bool, payload string) []byte {
	return ws.MustCompileFrame(ws.MaskFrameWith(ws.NewFrame(op, fin, []byte(payload)), [4]byte{1, 2, 3, 4}))
}

func upstreamFrame(op ws.OpCode, fin bool, payload string) []byte {
	return ws.MustCompileFrame(ws.NewFrame(op, fin, []byte(payload)))
}

// parse returns the payloads of the data frames, and the last close code. It fails for an invalid frame.
func parse(t *testing.T, data []byte, side ws.State) (payloads []string, code ws.StatusCode) {
	t.Helper()
	for reader := bytes.NewReader(data); reader.Len() > 0; {
		frame, err := ws.ReadFrame(reader) //nolint:staticcheck // the test chooses the sizes
		if err == nil {
			err = ws.CheckHeader(frame.Header, side)
		}
		if err != nil {
			t.Fatalf("parsing the output %x: %v", data, err)
		}

		frame = ws.UnmaskFrameInPlace(frame)
		if frame.Header.OpCode == ws.OpClose {
			code, _ = ws.ParseCloseFrameData(frame.Payload)
		} else if frame.Header.OpCode.IsData() {
			payloads = append(payloads, string(frame.Payload))
		}
	}
	return payloads, code
}

func TestBadFramesGetTheirCloseCode(t *testing.T) {
	headerOnly := func(header ws.Header) []byte { return ws.MustCompileFrame(ws.Frame{Header: header}) }
	begun := clientFrame(ws.OpText, false, "a")
	rest := ws.Header{OpCode: ws.OpContinuation, Masked: true, Length: 4 * freeBytes}

	for name, c := range map[string]struct {
		input []byte
		want  ws.StatusCode
	}{
		"no mask":            {headerOnly(ws.Header{OpCode: ws.OpText, Length: 9}), 1002},
		"compressed":         {headerOnly(ws.Header{OpCode: ws.OpText, Masked: true, Rsv: 4, Length: 9}), 1002},
		"long ping":          {headerOnly(ws.Header{OpCode: ws.OpPing, Fin: true, Masked: true, Length: 126}), 1002},
		"negative length":    {bytes.Repeat([]byte{0xff}, ws.MaxHeaderSize), 1002},
		"stray continuation": {headerOnly(rest), 1002},
		"interleaved":        {slices.Concat(begun, begun), 1002},
		"invalid text":       {clientFrame(ws.OpText, true, "\xff"), 1007},
		"huge frame":         {headerOnly(ws.Header{OpCode: ws.OpText, Masked: true, Length: 1<<63 - 1}), 1009},
		"large sum":          {slices.Concat(begun, headerOnly(rest)), 1009},
		"beyond the budget":  {clientFrame(ws.OpText, true, strings.Repeat("a", 3*freeBytes)), 1013},
	} {
		t.Run(name, func(t *testing.T) {
			handler := new(recorder)
			filter, toClient := newFilter(bytes.NewReader(c.input), handler)
			toUpstream, _ := io.ReadAll(filter)
			filter.End()

			if _, code := parse(t, toClient.Bytes(), ws.StateClientSide); code != c.want {
				t.Errorf("the client got close code %d, want %d", code, c.want)
			}
			if got, code := parse(t, toUpstream, ws.StateServerSide); got != nil || code != ws.StatusGoingAway {
				t.Errorf("the upstream got %q and close code %d, want only 1001", got, code)
			}
			if handler.budget != nil && handler.budget.used != 0 {
				t.Errorf("%d bytes of the budget are still reserved, want 0", handler.budget.used)
			}
		})
	}
}

func TestNothingIsWrittenAfterEnd(t *testing.T) {
	filter, toClient := newFilter(bytes.NewReader(nil), &recorder{})
	filter.End()

	filter.BeginClose(Close{Code: ws.StatusPolicyViolation})
	if toClient.Len() > 0 {
		t.Errorf("BeginClose after End wrote % x to the client, want nothing", toClient.Bytes())
	}
}

func TestForwardedMessagesReturnTheirBudget(t *testing.T) {
	large := clientFrame(ws.OpBinary, true, strings.Repeat("a", 2*freeBytes))
	filter, _ := newFilter(bytes.NewReader(bytes.Repeat(large, 3)), new(recorder))
	toUpstream, _ := io.ReadAll(filter)

	if got, code := parse(t, toUpstream, ws.StateServerSide); len(got) != 3 {
		t.Errorf("the upstream got %d messages and close code %d, want 3 messages", len(got), code)
	}
}

func TestOwnFramesWaitForAStreamedMessage(t *testing.T) {
	handler := &recorder{streams: [2]bool{Upstream: true}}
	filter, toClient := newFilter(bytes.NewReader(clientFrame(ws.OpText, true, "ask")), handler)
	first := upstreamFrame(ws.OpText, false, "first")
	last := upstreamFrame(ws.OpContinuation, true, "last")
	ending := Close{Code: 4000}

	filter.Write(first)
	io.ReadAll(filter)
	filter.Write(last[:3])
	filter.BeginClose(ending)
	filter.Write(slices.Concat(last[3:], upstreamFrame(ws.OpText, true, "too late")))

	want := slices.Concat(first, last, upstreamFrame(ws.OpText, true, "answer"), encodeClose(Upstream, ending))
	if diff := cmp.Diff(want, toClient.Bytes()); diff != "" {
		t.Errorf("bytes for the client (-want +got):\n%s", diff)
	}
}

func TestStalledClientIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, server := net.Pipe() // the client neither finishes its message nor reads
		handler := &recorder{aborted: make(chan struct{})}
		filter := New(server, clientFrame(ws.OpText, false, "begun"), handler)

		toUpstream, _ := io.ReadAll(filter)
		<-handler.aborted

		if got, code := parse(t, toUpstream, ws.StateServerSide); got != nil || code != ws.StatusGoingAway {
			t.Errorf("the upstream got %q and close code %d, want only 1001", got, code)
		}
		if got := filter.End().Code; got != ws.StatusPolicyViolation {
			t.Errorf("the connection ended with %d, want 1008", got)
		}
	})
}

// Whatever either end sends, and however it is cut, the other gets valid frames, and only what the handler has seen.
func FuzzFilter(f *testing.F) {
	for _, frame := range []func(ws.OpCode, bool, string) []byte{clientFrame, upstreamFrame} {
		f.Add(slices.Concat(
			frame(ws.OpText, false, "caf\xc3"),
			frame(ws.OpPing, true, "ping"),
			frame(ws.OpContinuation, true, "\xa9"),
			frame(ws.OpBinary, true, ""),
			frame(ws.OpBinary, true, strings.Repeat("ab", 70)),
			frame(ws.OpClose, true, "\x03\xe8bye"),
		))
	}

	f.Fuzz(func(t *testing.T, input []byte) {
		for _, filtered := range []func(*testing.T, io.Reader) []string{filteredFromClient, filteredFromUpstream} {
			whole := filtered(t, bytes.NewReader(input))
			cut := filtered(t, iotest.OneByteReader(bytes.NewReader(input)))
			if diff := cmp.Diff(whole, cut); diff != "" {
				t.Errorf("messages (-in one piece +byte by byte):\n%s", diff)
			}
		}
	})
}

func filteredFromClient(t *testing.T, input io.Reader) []string {
	handler := new(recorder)
	filter, _ := newFilter(input, handler)
	defer filter.End()

	toUpstream, _ := io.ReadAll(filter)
	got, _ := parse(t, toUpstream, ws.StateServerSide)
	if !slices.Equal(got, handler.seen) {
		t.Errorf("the upstream got %q, want what the handler saw: %q", got, handler.seen)
	}
	return got
}

func filteredFromUpstream(t *testing.T, input io.Reader) []string {
	handler := new(recorder)
	filter, toClient := newFilter(nil, handler)
	defer filter.End()

	io.Copy(filter, input)
	got, _ := parse(t, toClient.Bytes(), ws.StateClientSide)
	for _, message := range got {
		if message != "answer" && !slices.Contains(handler.seen, message) {
			t.Errorf("the client got %q, want only what the handler saw: %q", message, handler.seen)
		}
	}
	return got
}
