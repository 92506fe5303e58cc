package gateway

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dop251/goja"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

func TestPrecompile(t *testing.T) {
	store, gate := changetest.New(t), make(chan struct{})
	defer close(gate)
	w := &change.Writer{Trusted: true, Store: store}
	put := func(name, code string) {
		t.Helper()
		module := &resource.Module{Name: name, Namespace: "default", Type: resource.JavaScript, Payload: []byte(code)}
		route := &resource.Route{
			Name:      name,
			Namespace: "default",
			Paths:     []string{"/" + name},
			Methods:   []string{"GET"},
			Modules:   []string{name},
		}
		if _, err := w.Apply(t.Context(), change.Change{Object: module}, change.Change{Object: route}); err != nil {
			t.Fatal(err)
		}
	}

	put("slow", "gate")
	put("broken", "throw 1")
	g := New(js.Options{Globals: []js.Global{{Name: "gate", New: func(*js.VM) goja.Value {
		<-gate
		return goja.Null()
	}}}}, Options{Logger: zap.NewNop(), Precompile: true, Limits: js.Limits{CPU: time.Hour, Timeout: time.Hour}})

	gatewaytest.Follow(t, g.CompileStored, store)
	w.Code = unchecked{g}
	finish := func() {
		t.Helper()
		gate <- struct{}{}
		if err := g.AwaitModules(t.Context()); err != nil || g.StillStarting() {
			t.Fatalf("still compiling: %v", err)
		}
	}
	if !g.StillStarting() {
		t.Error("ready before the modules have loaded")
	}

	finish()
	if errs := g.ModuleErrors(); len(errs) != 1 || !strings.Contains(fmt.Sprint(errs), "module default/broken: ") {
		t.Errorf("errors: %v", errs)
	}
	put("broken", "gate")
	if g.StillStarting() {
		t.Error("a later change takes the node out of service")
	}

	finish()
	if g.ModuleErrors() != nil {
		t.Errorf("after the repair: %v", g.ModuleErrors())
	}
}
