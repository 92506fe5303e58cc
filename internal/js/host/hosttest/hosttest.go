// Package hosttest helps to test host modules by running JavaScript snippets that use them.
package hosttest

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Host is the environment in which snippets run.
type Host struct {
	Modules []js.Module
	Globals []js.Global
	Limits  js.Limits
	// Prelude is prepended to every snippet, usually for imports.
	Prelude string
	// Namespace is the DGate namespace in which snippets run.
	Namespace string
}

type scope struct{ namespace string }

// Namespace returns the namespace, for host modules that keep data per namespace.
func (s scope) Namespace() string { return s.namespace }

// Case is a test case. Code is the body of an async function, Want is its expected result as JSON, and Err is its
// expected error message.
type Case struct{ Code, Want, Err string }

// Run runs each case as a parallel subtest.
func (h Host) Run(t *testing.T, cases map[string]Case) {
	t.Helper()
	for name, tt := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := h.Eval(t, tt.Code)

			errMessage := ""
			if err != nil {
				errMessage = js.Errors(err)[0].Message
			}

			if diff := cmp.Diff(tt.Err, errMessage); diff != "" {
				t.Errorf("error (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tt.Want, got); diff != "" {
				t.Errorf("result (-want +got):\n%s", diff)
			}
		})
	}
}

// limits returns the host's limits, with a higher default CPU limit for slow test machines.
func (h Host) limits() js.Limits {
	if h.Limits.CPU == 0 {
		h.Limits.CPU = 2 * time.Second
	}
	return h.Limits
}

// Load runs code as the top level of a module. It returns the error message, or "" on success.
func (h Host) Load(tb testing.TB, code string) string {
	tb.Helper()
	engine := js.NewEngine(js.Options{Hooks: []string{"test"}, Modules: h.Modules, Globals: h.Globals})

	_, err := engine.Compile(
		tb.Context(),
		[]js.Source{{Name: "test", Code: []byte(h.Prelude + "\n" + code + "\nexport function test() {}")}},
		h.limits(),
	)
	if err != nil {
		return js.Errors(err)[0].Message
	}
	return ""
}

// Eval runs a snippet and returns the JSON of its result.
func (h Host) Eval(tb testing.TB, code string) (string, error) {
	tb.Helper()
	engine := js.NewEngine(js.Options{Hooks: []string{"test"}, Modules: h.Modules, Globals: h.Globals})

	src := js.Source{Name: "test", Code: []byte(h.Prelude + "\nexport async function test() {\n" + code + "\n}")}
	program, err := engine.Compile(tb.Context(), []js.Source{src}, h.limits())
	if err != nil {
		tb.Fatalf("compile: %v", err)
	}

	pool := engine.NewPool(program, h.limits(), nil)
	defer pool.Close()
	vm, err := pool.Get(tb.Context())
	if err != nil {
		tb.Fatalf("get a VM: %v", err)
	}
	defer pool.Put(vm)

	run := vm.Start(tb.Context(), 0, scope{h.Namespace}) // hook 0 is test
	defer run.End()
	v, err := run.Wait()
	if err != nil {
		return "", err
	}

	data, err := vm.Stringify(v)
	if err != nil || data == nil {
		return "", err
	}
	if !json.Valid(data) {
		tb.Fatalf("result is no JSON: %s", data)
	}
	return string(data), nil
}

var _ native.NamespacedScope = scope{}
