package upstream

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// net/http breaks an answer off when its handler panics. That has to come through, or the process ends.
func TestAbortPanicReachesCaller(t *testing.T) {
	defer func() {
		if err, _ := recover().(error); !errors.Is(err, http.ErrAbortHandler) {
			t.Errorf("got %v", err)
		}
	}()
	err := runOnOtherStack(func() error { panic(http.ErrAbortHandler) })
	t.Errorf("returned %v", err)
}

// Both sides of a WebSocket are told when the process ends. What else is tunneled just ends.
func TestTunnelsAreClosed(t *testing.T) {
	for name, tt := range map[string]struct {
		websocket        bool
		client, upstream string // what they are told, without a mask
	}{
		"a WebSocket":    {true, "\x88\x02\x03\xe9", "\x88\x82\x03\xe9"},
		"something else": {},
	} {
		t.Run(name, func(t *testing.T) {
			client, front := net.Pipe()
			upstream, back := net.Pipe()
			var ps Pools
			open := &tunnel{client: front, upstream: back, websocket: tt.websocket, x: new(Exchange)}
			_, remove := ps.tunnels.add(open)
			t.Cleanup(remove)
			told := make(chan string)

			for _, conn := range []net.Conn{client, upstream} {
				go func() {
					b, _ := io.ReadAll(conn)
					told <- string(b)
				}()
			}

			go ps.CloseTunnels()
			got := []string{<-told, <-told}
			for i, frame := range got {
				if len(frame) == 8 { // two bytes, the mask, and what it hides
					got[i] = frame[:2] + string([]byte{frame[6] ^ frame[2], frame[7] ^ frame[3]})
				}
			}

			slices.Sort(got)
			if diff := cmp.Diff([]string{tt.client, tt.upstream}, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// An open WebSocket is silent most of the time. It should not keep the buffers of the request that began it.
func TestTunnelsHaveNoBuffers(t *testing.T) {
	client, front := net.Pipe()
	upstream, back := net.Pipe()
	buffers := bufio.NewReadWriter(bufio.NewReader(front), bufio.NewWriter(front))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		(&tunnel{client: front, upstream: back, buffers: buffers, x: &Exchange{pools: new(Pools)}}).relay(t.Context())
	}()

	go client.Write([]byte("hi")) //nolint:errcheck // the other end says what came
	got := make([]byte, 2)
	if _, err := io.ReadFull(upstream, got); err != nil || string(got) != "hi" {
		t.Errorf("reading from the tunnel = %q, %v; want hi", got, err)
	}
	if buffers.Reader.Size()+buffers.Writer.Size() > 0 {
		t.Errorf("the tunnel keeps buffers of %d and %d bytes, want none", buffers.Reader.Size(), buffers.Writer.Size())
	}

	client.Close()
	<-ended
}
