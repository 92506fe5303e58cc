package node

import (
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// The test binary is also the Caddy that the tests start, so this plugin is in it.
func init() { caddy.RegisterModule(goroutineLeaker{}) }

// goroutineLeaker is a plugin that leaks a goroutine for each request to /leak on the admin endpoint.
type goroutineLeaker struct{}

func (goroutineLeaker) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "admin.api.goroutine_leaker", New: func() caddy.Module { return goroutineLeaker{} }}
}

func (goroutineLeaker) Routes() []caddy.AdminRoute {
	return []caddy.AdminRoute{{Pattern: "/leak", Handler: caddy.AdminHandlerFunc(leakGoroutine)}}
}

// leakGoroutine responds once the goroutine is blocked, because only then does it count as leaked.
func leakGoroutine(http.ResponseWriter, *http.Request) error {
	go sendToNoReceiver()

	stacks := make([]byte, 1<<20)
	for {
		size := runtime.Stack(stacks, true)
		for stack := range strings.SplitSeq(string(stacks[:size]), "\n\n") {
			if strings.Contains(stack, "[chan send]") && strings.Contains(stack, "sendToNoReceiver") {
				return nil
			}
		}
		runtime.Gosched()
	}
}

func sendToNoReceiver() { make(chan int) <- 1 }

func TestStopReportsLeakedGoroutines(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.ExpectStatus(g.Admin+"/leak", http.StatusOK)

	if err := g.Stop(); err == nil || !strings.Contains(err.Error(), "sendToNoReceiver") {
		t.Errorf("Stop returned %v, want an error with the stack of sendToNoReceiver", err)
	}
}
