package node

import "sync"

// FirstLoad holds back the requests for routes while a node with an empty store loads its resource files. The requests
// would otherwise match no route, and with fallthrough would reach the application without any access check.
//
// A node has only one first load, so a reload never holds a request back.
type FirstLoad struct {
	done chan struct{}
	once sync.Once
}

func newFirstLoad() *FirstLoad { return &FirstLoad{done: make(chan struct{})} }

// Done returns a channel that is closed when requests may be routed.
func (l *FirstLoad) Done() <-chan struct{} { return l.done }

// End lets requests be routed. It may be called more than once.
func (l *FirstLoad) End() { l.once.Do(func() { close(l.done) }) }
