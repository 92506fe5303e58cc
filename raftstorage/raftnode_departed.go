package raftstorage

import (
	"context"
	"time"

	"github.com/dgate-io/caddy-dgate/raftstorage/internal/wire"
)

// forgetInterval is how often a node looks for servers that have left.
const forgetInterval = 2 * time.Second

// forgetFormerMembers drops the connections and addresses of former members until ctx is done. It runs on every node,
// because followers learn addresses from the leader, and a former leader still has its connections.
func (rn *raftNode) forgetFormerMembers(ctx context.Context) {
	ms := rn.store.membership
	for sleepUnlessDone(ctx, forgetInterval) {
		servers := rn.servers()
		isMember := func(id string) bool {
			_, found := findServer(servers, id)
			return found
		}
		rn.transport.(*wire.Transport).ForgetNonMembers(isMember) // closes the connections to former members

		for id, address := range ms.contacts.knownAddresses() {
			// A server that was seen recently may be in a configuration that this node has yet to receive. Age is how
			// many milliseconds ago its address was seen.
			if !isMember(id) && address.Age > ms.timing.removeEphemeralAfter.Milliseconds() {
				ms.contacts.forget(id)
			}
		}
	}
}
