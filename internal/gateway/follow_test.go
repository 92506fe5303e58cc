package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// newFollowingGateway returns a gateway that follows a store with so many routes in the default namespace.
func newFollowingGateway(tb testing.TB, routes int) (*Gateway, *change.Writer) {
	tb.Helper()
	return follow(tb, gatewaytest.Store(tb, routes))
}

// follow returns a gateway that follows a store until the test ends, and a writer that waits for it.
func follow(tb testing.TB, store *changetest.Store) (*Gateway, *change.Writer) {
	tb.Helper()
	g := newGateway()
	gatewaytest.Follow(tb, g.CompileStored, store)
	return g, &change.Writer{Trusted: true, Store: store, Code: unchecked{g}}
}

// unchecked is a [change.Code] that accepts everything.
type unchecked struct{ *Gateway }

func (unchecked) Check(context.Context, *state.DB, []change.Change) (lint.Findings, error) {
	return nil, nil
}

func newGateway() *Gateway { return New(js.Options{}, Options{Logger: zap.NewNop()}) }

func putDocument(tb testing.TB, w *change.Writer, n int) uint64 {
	tb.Helper()
	doc := &resource.Document{ID: "d", Collection: "c", Namespace: "default", Data: json.RawMessage(fmt.Sprint(n))}
	result, err := w.Put(tb.Context(), doc, state.Condition{})
	if err != nil {
		tb.Fatal(err)
	}
	return result.Index
}

// counted counts how often it is told what policies there are.
type counted struct {
	Policies
	kept atomic.Int32
}

func (c *counted) Keep([]*Chain) { c.kept.Add(1) }

// A document moves the index of the table and nothing else.
func TestDocumentsDoNotCompile(t *testing.T) {
	g, w := newFollowingGateway(t, 1)
	policies := new(counted)
	g.Configure(Options{Logger: zap.NewNop(), Policies: policies})
	before, kept := g.Table().Namespaces["default"], policies.kept.Load()
	index := putDocument(t, w, 1)
	if err := g.WaitUntilLive(t.Context(), index); err != nil {
		t.Fatal(err)
	}

	after := g.Table()
	if after.Index != index || after.Namespaces["default"] != before {
		t.Errorf(
			"table at %d instead of %d, namespace compiled again: %t", after.Index, index,
			after.Namespaces["default"] != before,
		)
	}
	if policies.kept.Load() != kept {
		t.Error("putting a document passed the policies to Keep again, want no call")
	}

	result, err := w.Put(
		t.Context(), &resource.Service{Name: "s", Namespace: "default", URLs: []string{"http://b"}}, state.Condition{},
	)
	if err != nil {
		t.Fatal(err)
	}

	after = g.Table()
	if after.Index < result.Index {
		t.Errorf("table index after putting a service = %d, want at least %d", after.Index, result.Index)
	}
	if after.Namespaces["default"] == before {
		t.Error("putting a service left its namespace as it was, want it compiled again")
	}
	if policies.kept.Load() == kept {
		t.Error("putting a service did not pass the policies to Keep, want a call")
	}
}

// Whoever has made a change is served by it, whatever others change at the same time.
func TestConcurrentWritersSeeTheirChanges(t *testing.T) {
	g, w := newFollowingGateway(t, 1)
	var writers sync.WaitGroup
	for writer := range 4 {
		writers.Go(func() {
			for i := range 200 {
				name := fmt.Sprintf("w%d-%d", writer, i)
				_, err := w.Apply(t.Context(),
					change.Change{
						Object: &resource.Service{Name: name, Namespace: "default", URLs: []string{"http://a"}},
					},
					change.Change{
						Object: &resource.Route{
							Name:      name,
							Namespace: "default",
							Service:   name,
							Paths:     []string{"/" + name},
							Methods:   []string{"GET"},
						},
					},
					change.Change{
						Object: &resource.Route{
							Name:      "r0",
							Namespace: "default",
							Service:   name,
							Paths:     []string{"/r0"},
							Methods:   []string{"GET"},
						},
					},
				)
				if err != nil {
					t.Errorf("%s: %v", name, err)
					return
				}

				if _, ok := g.Table().Namespaces["default"].Routes[name]; !ok {
					t.Errorf("%s is said to be in use, and is not", name)
					return
				}
			}
		})
	}

	writers.Wait()
}

// BenchmarkPutDocument writes a document beside many routes, and beside few.
func BenchmarkPutDocument(b *testing.B) {
	for _, routes := range []int{1, 5000} {
		b.Run(fmt.Sprintf("%d routes", routes), func(b *testing.B) {
			_, w := newFollowingGateway(b, routes)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				putDocument(b, w, i)
			}
		})
	}
}

// A closing node stops compiling before its store completes the last writes. Those writes succeed, but no further
// change may be checked against the outdated table.
func TestWriteWhileClosing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, g := changetest.New(t), newGateway()
		follower, err := g.CompileStored(store.DB())
		if err != nil {
			t.Fatal(err)
		}

		written := make(chan error, 1)
		go func() {
			w := &change.Writer{Trusted: true, Store: store, Code: unchecked{g}}
			_, err := w.Put(t.Context(), &resource.Namespace{Name: "late"}, state.Condition{})
			written <- err
		}()

		synctest.Wait() // the write is stored, and waits for the table
		closing, cancel := context.WithCancel(t.Context())
		cancel()
		if err := follower.Follow(closing); err != nil {
			t.Fatal(err)
		}
		if err := <-written; err != nil {
			t.Errorf("the write in flight: %v", err)
		}
		if _, err := g.AwaitCurrentTable(t.Context(), store.DB()); resource.CodeOf(err) != resource.NoLeader {
			t.Errorf("the table for checking another change: got %v, want the code no_leader", err)
		}
	})
}
