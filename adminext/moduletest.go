package adminext

import (
	"cmp"
	"encoding/json"
	"net/http"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// ModuleTest is a request that a module is tried with, as it is given.
type ModuleTest struct {
	Module  *resource.Module
	Request explain.Request
	// Upstream is what upstreams and others that the module asks answer. Empty: what they were asked, as JSON.
	Upstream string
	// SkipGuards omits the policies that require credentials or an allowed address.
	SkipGuards bool
}

// ModuleAnswer is the former name of [ModuleTestResult].
//
// Deprecated: Use [ModuleTestResult].
type ModuleAnswer = ModuleTestResult

// ModuleTestResult is the outcome of a [ModuleTest].
type ModuleTestResult struct {
	Status int `json:"status"`
	// Headers are lines as in "Content-Type: text/plain".
	Headers []string `json:"headers"`
	// Body is empty if it is no text, and cut if it is long. Size is that of all of it, in bytes.
	Body string `json:"body"`
	Size int    `json:"size"`
	// Broken tells that the answer breaks off, because a hook has failed after it had begun.
	Broken bool `json:"broken,omitempty"`
	// Took is how long the answer took. Steps are hooks and upstreams, in the order of their ends.
	Took  time.Duration `json:"took"`
	Steps []tail.Step   `json:"steps"`
	// Lines are what was written to the console, and why a hook has failed.
	Lines []ModuleLine `json:"lines"`
	// Reason is why a policy has refused, or what went wrong.
	Reason string `json:"reason,omitempty"`
	// Route is the one that has taken the request. OwnRoute tells that it was made for the test.
	Route    string `json:"route,omitempty"`
	OwnRoute bool   `json:"ownRoute,omitempty"`
	// Sent are the requests to upstreams and others, which nobody has got.
	Sent []string `json:"sent"`
}

// ModuleLine is a line that a module has written.
type ModuleLine struct {
	Level  string `json:"level"`
	Module string `json:"module,omitempty"`
	Text   string `json:"text"`
}

// testModule tries a module that is not stored. It changes nothing, but runs code: that is for those who may
// store modules.
func testModule(c *call) (*reply, error) {
	kind := resource.MustKind("module")
	data, err := readUpTo(kind.MaxBody+maxExplained, sourceLimits[kind.Name], c.w, c.r)
	if err != nil {
		return nil, err
	}
	var asked struct {
		Module     json.RawMessage `json:"module"`
		Request    explain.Request `json:"request"`
		Upstream   string          `json:"upstream"`
		SkipGuards bool            `json:"skipGuards"`
	}
	if err := json.Unmarshal(data, &asked); err != nil || asked.Module == nil {
		return nil, &resource.Error{Code: resource.BadRequest, Message: `the body must have a module and a request, as in {"module":{"name":"hello","payload":"…"},"request":{"method":"GET","url":"/hello"}}`, Err: err}
	}
	warnings, err := c.checkUnknown(data, asked)
	if err != nil {
		return nil, err
	}
	object, err := resource.Decode(kind, asked.Module, resource.Strict)
	if err != nil {
		return nil, err
	}
	module := object.(*resource.Module)
	module.Namespace = cmp.Or(module.Namespace, c.app.DefaultNamespace())
	if err := module.Validate(); err != nil {
		return nil, resource.ValidationError(err)
	}
	if err := c.rights.in(module.Namespace); err != nil {
		return nil, err
	}
	ctx := state.WithOrigin(c.r.Context(), state.Origin{}) // what the module writes is its own
	answer, err := c.app.TestModule(ctx, ModuleTest{module, asked.Request, asked.Upstream, asked.SkipGuards})
	if err != nil {
		return nil, err
	}
	return dataReply(http.StatusOK, answer, warnings), nil
}
