package request

import (
	"net/http"
	"strconv"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/stall"
)

const (
	// largeWrite tells a response that has more waiting behind it from a stream of small messages.
	largeWrite   = 16 << 10
	refusalDelay = 500 * time.Millisecond

	reasonEnded = "the node is short of memory, and has ended this request or its connection"
)

// crowdMember is the part of a [Writer] for the node's memory signal.
type crowdMember struct {
	share         memory.Share
	proxiedLength int64 // -1 if it is unknown; 0 unless the request has a share, and an upstream's response
	isLarge       bool  // the response has had a large write
	isRefused     bool  // the node had no room for that
}

// Admit returns an error for the client if the node has no room for the request. onRoute is how many requests its route
// has in progress. Unless it fails, the caller must call [Writer.Dismiss].
func (w *Writer) Admit(onRoute int64) error {
	share, isAdmitted := memory.Process.Admit(uploadSize(w.Request), onRoute)
	if isAdmitted {
		if share != (memory.Share{}) && w.Request.Header["Upgrade"] != nil {
			memory.Process.NoteTunnel()
		}
		w.member.share = share
		return nil
	}

	StateOf(w.Request).ensureOptional().wasNotAdmitted = true
	w.slowDownClient()
	return refusalFor(memory.ErrShort)
}

// slowDownClient precedes a refusal, because clients that retry at once make more garbage than a full node can collect.
//
// A delay holds back a connection of HTTP/1.1. One of HTTP/2 would bring further streams and their bodies meanwhile, so
// it is closed, and the pace of new connections holds its client back.
func (w *Writer) slowDownClient() {
	r := w.Request
	switch r.ProtoMajor { // a handler cannot close a connection of HTTP/3
	case 1:
		select {
		case <-time.After(refusalDelay):
		case <-r.Context().Done():
		}
	case 2:
		memory.Process.NoteRefusedStream()
		w.Header().Set("Connection", "close") // becomes GOAWAY, which lets the other streams finish
		if memory.Process.IsOverwhelmed() {
			stall.EndConnection(r)
		}
	}
}

// uploadSize returns about what a request's body holds if it stalls: once as received, and once as read. A body of
// unknown length is mostly a stream, such as that of gRPC, which holds nothing.
func uploadSize(r *http.Request) int64 {
	const socketBuffer, connectionWindow = 256 << 10, 1 << 20

	most := int64(socketBuffer)
	if r.ProtoMajor > 1 {
		most = connectionWindow
	}
	return 2 * min(max(r.ContentLength, 0), most)
}

// WasNotAdmitted reports whether [Writer.Admit] has failed.
func (s *State) WasNotAdmitted() bool { return s.optional != nil && s.optional.wasNotAdmitted }

// Dismiss undoes [Writer.Admit].
func (w *Writer) Dismiss() {
	memory.Process.Dismiss(w.member.share)
	w.member.share = memory.Share{}
}

// noteTransfer is called with the final header. The body may be written on another goroutine, which must read neither
// that nor the request's state.
func (w *Writer) noteTransfer() {
	m := &w.member

	// What a cache or a hook has made is counted where it is kept, and has no window behind it.
	if m.share == (memory.Share{}) || StateOf(w.Request).CalledService() == "" {
		return
	}

	m.proxiedLength = -1
	if length, err := strconv.ParseInt(w.Header().Get("Content-Length"), 10, 64); err == nil {
		m.proxiedLength = length
	}
}

// mayWrite reports whether the response may go on with n more bytes.
func (w *Writer) mayWrite(n int) bool {
	m := &w.member
	if n >= largeWrite && !m.isLarge {
		m.isLarge = true
		memory.Process.ExpectBacklog()
		m.isRefused = m.proxiedLength != 0 && !memory.Process.AdmitTransfer(&m.share, m.proxiedLength)
	}
	return !m.isRefused
}

// IsCutOff reports whether the node has refused the rest of the response. The handler must then abort it, because a
// step may have taken the failed write for a client that has left.
func (w *Writer) IsCutOff() bool { return w.member.isRefused }

// whyBrokenOff returns the reason if the node has broken the request off for lack of memory, and otherwise "".
func (w *Writer) whyBrokenOff() string {
	mayHaveBeenEnded := !w.HandlerReturned || w.Request.Context().Err() != nil
	switch {
	case w.member.isRefused:
		return memory.ErrShort.Error()
	case mayHaveBeenEnded && stall.WasEnded(w.Request):
		return reasonEnded
	}
	return ""
}
