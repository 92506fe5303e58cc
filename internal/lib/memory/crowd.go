package memory

import "sync/atomic"

const (
	// CrowdSize is how many requests at once fit into any node, whatever their clients do.
	CrowdSize = 128
	// quietRoute is how many requests a route may have in progress without being taken for a part of the crowd.
	quietRoute = 16

	// requestSize is about what a proxied request holds, with its stacks and sockets.
	requestSize = 64 << 10
	// transferSize is about what a slow transfer adds on a small node: a window and two buffers.
	transferSize = 448 << 10
)

// crowd bounds what new requests can take between two checks. A burst could otherwise fill the node before any
// measurement sees it, and keep the processors from making one.
//
// So each request of a crowd counts with an estimate. Their errors do not add up, because every check moves the ceiling
// to their sum plus the room that it has measured.
type crowd struct {
	estimates atomic.Int64 // their sum
	ceiling   atomic.Int64

	refusals atomic.Int64 // since the last check
}

// Share is what one request counts for. The zero value is that of a request which is no part of a crowd.
type Share struct {
	estimate     int64
	isRouteQuiet bool
}

// IsCrowded reports whether more than [CrowdSize] requests are in progress.
func (s *Signal) IsCrowded() bool {
	return s.requests.Load()&inProgressMask > CrowdSize && s.Limit() > 0
}

// Admit reports whether the node has room for a new request, whose share the caller must pass to [Signal.Dismiss].
// upload is what its body may hold, and onRoute is how many requests the route has in progress.
func (s *Signal) Admit(upload, onRoute int64) (_ Share, isAdmitted bool) {
	if !s.IsCrowded() {
		return Share{}, true
	}
	if upload > SmallBody {
		s.ExpectBacklog()
	}

	share := Share{isRouteQuiet: onRoute <= quietRoute}
	left := s.addEstimate(&share, requestSize+upload)

	// A crowd on one route must not lock out the others.
	isSpared := share.isRouteQuiet && left > -int64(s.Limit())
	if left >= 0 || isSpared || s.isCrowdSmall(upload) {
		return share, true
	}

	s.Dismiss(share)
	s.noteRefusal()
	return Share{}, false
}

// isCrowdSmall reports whether the requests in progress would fit into an empty node even as slow transfers. If the
// node is full, then it is of VMs or large bodies, which have their own limits and queues.
func (s *Signal) isCrowdSmall(upload int64) bool {
	inProgress := int64(s.requests.Load() & inProgressMask)
	return inProgress*(requestSize+max(upload, transferSize)) <= int64(s.Limit()/3*2)
}

// AdmitTransfer is called when an upstream's response turns out to be large, and reports whether it may go on. length
// is -1 if it is unknown. Requests are admitted while they hold little, and thousands may then get their responses
// together.
func (s *Signal) AdmitTransfer(share *Share, length int64) bool {
	if share.estimate == 0 {
		return true
	}

	size := int64(transferSize)
	if length >= 0 {
		size = min(length, transferSize)
	}
	left := s.addEstimate(share, size)

	// It has the allowance too, because refusing a new request harms less.
	if left+int64(Reading{Limit: s.Limit()}.Allowance()) >= 0 || share.isRouteQuiet {
		return true
	}
	s.noteRefusal()
	return false
}

// Dismiss ends a share.
func (s *Signal) Dismiss(share Share) {
	if share.estimate != 0 {
		s.crowd.estimates.Add(-share.estimate)
	}
}

// IsOverwhelmed reports whether a crowd is filling the node although its new requests are refused.
func (s *Signal) IsOverwhelmed() bool {
	r := s.Read()
	isLarge := uint64(s.crowd.estimates.Load()) > r.Limit/4
	return isLarge && r.Occupied > r.percent(criticalPercent)
}

// addEstimate adds to a share, and returns how much is then left below the ceiling. That may be negative.
func (s *Signal) addEstimate(share *Share, size int64) (left int64) {
	share.estimate += size
	left = s.crowd.ceiling.Load() - s.crowd.estimates.Add(size)
	if left < int64(s.Limit()/2) {
		s.watcher.hurry()
	}
	return left
}

func (s *Signal) noteRefusal() {
	s.crowd.refusals.Add(1)
	s.wantCollection() // the ceiling may be low only because of garbage
}
