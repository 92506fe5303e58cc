package wire

import (
	"sync"

	"github.com/hashicorp/raft"
)

// pipeline wraps raft's pipeline to apply the same stall check and size limit as [Transport.Append].
type pipeline struct {
	raft.AppendPipeline
	t      *Transport
	id     raft.ServerID
	target raft.ServerAddress

	answers chan raft.AppendFuture
	closed  chan struct{}
	once    sync.Once
}

func newPipeline(of raft.AppendPipeline, t *Transport, id raft.ServerID, target raft.ServerAddress) *pipeline {
	p := &pipeline{AppendPipeline: of, t: t, id: id, target: target, answers: make(chan raft.AppendFuture), closed: make(chan struct{})}
	go p.forward() // exits at the latest when raft closes the pipeline, which raft always does
	return p
}

// forward passes responses on to raft, and closes the underlying pipeline after a failed response. Raft stops reading
// responses at that point, but may be blocked in a send. Without the close, raft would never replicate to that server
// again, and could not shut down.
func (p *pipeline) forward() {
	for {
		select {
		case answer := <-p.AppendPipeline.Consumer():
			err := answer.Error()
			failed := err != nil || !answer.Response().Success
			p.t.rooms.learn(p.id, bytesOf(answer.Request()), err)
			select {
			case p.answers <- answer:
			case <-p.closed:
				return
			}
			if failed {
				_ = p.AppendPipeline.Close() // Close never fails, and raft calls it again later
				return
			}
		case <-p.closed:
			return
		}
	}
}

// bytesOf returns the payload size of a request.
func bytesOf(args *raft.AppendEntriesRequest) (size int) {
	for _, e := range args.Entries {
		size += len(e.Data) + len(e.Extensions)
	}
	return size
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return p.AppendPipeline.Close()
}

// AppendEntries implements raft.AppendPipeline.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.t.stalled(); err != nil {
		return nil, err
	}
	// An address change is noticed only when the connection breaks. Returning an error for it here would cause a data
	// race: raft would read the server's address for a log message while its main goroutine writes the new address.
	if _, err := p.t.to(p.id, p.target); err != nil {
		return nil, err
	}
	sent := shorten(args, p.t.rooms.of(p.id))
	future, err := p.AppendPipeline.AppendEntries(args, resp)
	if err != nil {
		p.t.rooms.learn(p.id, sent, err)
	}
	return future, err
}
