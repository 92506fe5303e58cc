package rollout

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// SocketOpened implements [request.SocketObserver]. It counts the handshake at once. Otherwise a canary would hear
// only of the connections that break.
func (req *Request) SocketOpened(state *request.State) {
	req.End(http.StatusSwitchingProtocols, http.StatusSwitchingProtocols, state)
}

// SocketHookFailed implements [request.SocketObserver]. It counts a failed request.
func (req *Request) SocketHookFailed() {
	running := req.env.Gateway.Table().Candidate(req.candidate.Record.ID)
	if !running.GetsRequests() || !req.affected() {
		return
	}

	const failed = true
	req.candidate.Tally.CountTouched()
	req.candidate.Tally.CountResponse(&req.tallyEntry, http.StatusInternalServerError, failed)
}

// SocketClosedByStep implements [request.SocketObserver]. The count is only reported, because closing may be the
// step's job.
func (req *Request) SocketClosedByStep() {
	if req.affected() {
		req.candidate.Tally.CountClosedSocket(&req.tallyEntry)
	}
}
