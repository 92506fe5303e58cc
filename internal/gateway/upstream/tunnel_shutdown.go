package upstream

import (
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"
)

// openTunnels are the tunnels of a gateway. They belong to no configuration, so a reload leaves them alone.
type openTunnels struct {
	mu  sync.Mutex
	all map[*tunnel]struct{}
}

// add registers a tunnel, and returns how many are then open.
func (o *openTunnels) add(t *tunnel) (open int, remove func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.all == nil {
		o.all = map[*tunnel]struct{}{}
	}
	o.all[t] = struct{}{}
	return len(o.all), func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.all, t)
	}
}

// closeTimeout bounds closing all tunnels, so that a peer that does not read cannot delay the shutdown.
const closeTimeout = time.Second

// CloseTunnels closes all tunnels. As with Caddy's proxy, both sides of a WebSocket get a close frame.
func (ps *Pools) CloseTunnels() {
	o := &ps.tunnels
	o.mu.Lock()
	all := slices.Collect(maps.Keys(o.all))
	o.mu.Unlock()

	deadline := time.Now().Add(closeTimeout)
	for _, t := range all {
		if t.websocket {
			t.sendCloseFrames(deadline)
		}
		t.close()
	}
}

// sendCloseFrames sends WebSocket close frames with the status 1001 (going away). The one to the upstream is masked,
// like all frames of a client.
func (t *tunnel) sendCloseFrames(deadline time.Time) {
	// A frame consists of FIN and the opcode, the mask bit and the payload length, the mask if any, and the payload.
	const (
		finClose   = 0x88
		masked     = 0x80
		statusLen  = 2
		statusHigh = 1001 >> 8
		statusLow  = 1001 & 0xff
	)
	mask := make([]byte, 4)
	_, _ = rand.Read(mask) // it never fails

	toClient := []byte{finClose, statusLen, statusHigh, statusLow}
	toUpstream := []byte{
		finClose, masked | statusLen,
		mask[0], mask[1], mask[2], mask[3],
		statusHigh ^ mask[0], statusLow ^ mask[1],
	}

	// Errors are ignored, because the tunnel is closed whether the frames arrive or not.
	_ = t.client.SetWriteDeadline(deadline)
	if filtered, ok := t.client.(interface{ GoAway() }); ok { // the policy websocket knows where frames end
		filtered.GoAway()
	} else {
		_, _ = t.client.Write(toClient)
	}

	if t.x.Conn != nil {
		_ = t.x.Conn.SetWriteDeadline(deadline)
	}
	_, _ = t.upstream.Write(toUpstream)
}
