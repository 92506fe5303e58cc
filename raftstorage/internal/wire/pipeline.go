package wire

import (
	"sync"

	"github.com/hashicorp/raft"
)

// pipeline wraps raft's AppendEntries pipeline. Like [Transport.AppendOnce], it limits the size of requests and sends
// nothing while this node's disk is stalled.
type pipeline struct {
	raft.AppendPipeline
	t      *Transport
	id     raft.ServerID
	target raft.ServerAddress

	responses chan raft.AppendFuture
	closed    chan struct{}
	once      sync.Once
}

func newPipeline(inner raft.AppendPipeline, t *Transport, id raft.ServerID, target raft.ServerAddress) *pipeline {
	p := &pipeline{
		AppendPipeline: inner,
		t:              t,
		id:             id,
		target:         target,
		responses:      make(chan raft.AppendFuture),
		closed:         make(chan struct{}),
	}
	go p.forward() // exits once raft closes the pipeline, if not earlier
	return p
}

// forward passes responses on to raft, and closes the underlying pipeline after a failed response. Raft stops reading
// responses after a failure, so a concurrent send could block forever. That would stop replication to the server and
// keep raft from shutting down. Closing the pipeline unblocks the send.
func (p *pipeline) forward() {
	for {
		select {
		case future := <-p.AppendPipeline.Consumer():
			if !p.forwardResponse(future) {
				return
			}
		case <-p.closed:
			return
		}
	}
}

// forwardResponse passes one response on to raft, and reports whether the pipeline is still open.
func (p *pipeline) forwardResponse(future raft.AppendFuture) bool {
	err := future.Error()
	failed := err != nil || !future.Response().Success
	p.t.sizeLimits.adjustAfterRequest(p.id, payloadSize(future.Request()), err)

	select {
	case p.responses <- future:
	case <-p.closed:
		return false
	}
	if failed {
		_ = p.AppendPipeline.Close() // Close never fails, and raft calls it again later
	}
	return !failed
}

// payloadSize returns the total size of the data and extensions of a request's entries, in bytes.
func payloadSize(args *raft.AppendEntriesRequest) (size int) {
	for _, e := range args.Entries {
		size += len(e.Data) + len(e.Extensions)
	}
	return size
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return p.AppendPipeline.Close()
}

// AppendEntries implements raft.AppendPipeline.
func (p *pipeline) AppendEntries(
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	if err := p.t.checkStalled(); err != nil {
		return nil, err
	}
	// Keep using this connection until it breaks, even if the server's address has changed. Failing on an address
	// change would cause a data race in raft, which would log the address while its main goroutine updates it.
	if _, err := p.t.dialTarget(p.id, p.target); err != nil { // only its error matters
		return nil, err
	}

	sentBytes := truncateEntries(args, p.t.sizeLimits.limitFor(p.id))
	future, err := p.AppendPipeline.AppendEntries(args, resp)
	if err != nil {
		p.t.sizeLimits.adjustAfterRequest(p.id, sentBytes, err)
	}
	return future, err
}
