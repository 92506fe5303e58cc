package node

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// narrowLink forwards connections to an address. While it is congested, it drops each connection that carries bulk
// data, so that heartbeats arrive and large log entries do not.
func narrowLink(t *testing.T, to string, congested *atomic.Bool) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })

	forward := func(in net.Conn) {
		defer in.Close()
		out, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		defer out.Close()
		go func() {
			defer in.Close()
			_, _ = io.Copy(in, out)
		}()

		for {
			if _, err := io.CopyN(out, in, 64<<10); err != nil || congested.Load() {
				return
			}
		}
	}

	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			go forward(in)
		}
	}()
	return l.Addr().String()
}

// A node that knows that it is behind does not pass readyz. It fails the traffic probe only if another can take over.
func TestReadyMeansCurrent(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	voter := fixture.Start(t, probedCaddyfile("", probedCluster("")))
	voter.Put("collection", "c", fields{})
	edge := "role edge\njoin " + voter.Raft
	var congested atomic.Bool

	slow := fixture.Start(t, probedCaddyfile("", ""))
	slow.RestartWith(probedCaddyfile("", probedCluster(edge+"\nadvertise "+narrowLink(t, slow.Raft, &congested))))
	other := fixture.Start(t, probedCaddyfile("", probedCluster(edge)))
	for _, g := range []*fixture.Gateway{slow, other} {
		g.AwaitStatus(g.Admin+"/dgate/api/v1/collection/default/c", http.StatusOK)
		g.AwaitStatus(g.Site+"/dgate/readyz", http.StatusOK)
	}

	congested.Store(true)
	voter.Route(
		"large", "", `export const requestHandler = (ctx) => ctx.response().send("`+strings.Repeat("x", 200<<10)+`")`,
		fields{"paths": []string{"/large"}},
	)

	awaitBody(slow, "readyz", http.StatusServiceUnavailable, "has applied entry")
	if err := errors.Join(slow.Stop(), slow.Start()); err != nil {
		t.Fatal(err)
	}
	slow.Eventually(func() error {
		got := slow.Do(harness.Request{URL: slow.Admin + "/dgate/readyz"})
		if got.Status == http.StatusOK {
			t.Fatal("the node is ready before it has caught up")
		}
		if !strings.Contains(got.Body, "has applied entry") {
			return errors.New(got.Body)
		}
		return nil
	})

	awaitBody(slow, "readyz/traffic", http.StatusServiceUnavailable, "catching up")
	if err := other.Kill(); err != nil {
		t.Fatal(err)
	}
	slow.AwaitStatus(slow.Site+"/dgate/readyz/traffic", http.StatusOK)

	congested.Store(false)
	slow.AwaitStatus(slow.Site+"/dgate/readyz", http.StatusOK)
	slow.ExpectStatus(slow.Admin+"/dgate/api/v1/route/default/large", http.StatusOK)
}
