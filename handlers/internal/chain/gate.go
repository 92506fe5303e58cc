package chain

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// Under strictGuards, no client gets a successful response before the guards have accepted its request. Nothing
// predicts which steps respond. Instead, the request's state says whether a guard is still missing (Withheld), and a
// step that runs in that state writes through a gate, which looks at the state again when the response begins. So it
// makes no difference whether the step responds by itself, or turns the failure of a later one into a success.

// gating is a step's part in that rule.
type gating struct {
	public       bool // the field of the step
	guardPending bool // this step or a later one is a guard that every request meets
	exempt       bool // its own responses are allowed, so its gate only opens the earlier ones
	gated        bool // it needs a gate
}

// planGates sets the gating of all steps. Chains that begin with their guards need no gate.
func (c *compiled) planGates(chain *gateway.Chain) {
	pending := false
	for i, st := range slices.Backward(c.steps) {
		source := chain.Steps[st.index]
		lastGuard := st.class.Admits && !pending
		// Clients need the responses of these policies to get credentials, such as the metadata of jwt.
		servesLogin := st.class.Identifies && source.Modules() == nil
		pending = pending || st.class.Admits && router.GuardsTheRest(chain.Steps, st.index)
		c.steps[i].gating = gating{
			public: source.Public, guardPending: pending, exempt: source.Public || lastGuard || servesLogin,
		}
	}
	behindGate := false
	for i, st := range c.steps {
		if st.exempt {
			c.steps[i].gated = behindGate
		} else if !onlyJudges(st.class, chain.Steps[st.index]) {
			c.steps[i].gated, behindGate = true, true
		}
	}
}

// onlyJudges reports whether a step is a policy that has no content to serve, such as cors, ip or rate-limit.
func onlyJudges(class policyinfo.Traits, source resource.Step) bool {
	return class.Preflights || class.Portable && source.Modules() == nil
}

// serveGated calls serve with a gate for a step. If that withholds the response, the error has status 403.
func (run *run) serveGated(
	st *step, w http.ResponseWriter, r *http.Request, serve func(http.ResponseWriter) error,
) (err error) {
	g := &gate{state: request.StateOf(r), exempt: st.exempt, preflight: router.IsPreflight(r)}
	g.ResponseWriter, g.Hook = w, g
	if !st.exempt {
		g.before = w.Header().Clone()
	}
	defer func() {
		if !g.Drop {
			return
		}
		// A proxy panics if it cannot write a whole body. The client has got nothing, so the connection can stay.
		if x := recover(); x != nil && x != http.ErrAbortHandler { //nolint:errorlint // it is compared as it is thrown
			panic(x)
		}
		clear(w.Header())
		maps.Copy(w.Header(), g.before)
		source := run.chain.Source.Steps[st.index]
		err = httpmsg.Errorf(http.StatusForbidden,
			"strictGuards: %s has responded before the guards have accepted the request: "+
				"move it after them, or set public: true on its step", cmp.Or(source.Policy, "module "+source.Module))
	}()
	if err = serve(g); err == nil && !g.begun {
		g.BeforeHeader(http.StatusOK) // which the server would send
	}
	return err
}

// errWithheld ends a step that is writing a body, which may be an endless stream.
var errWithheld = errors.New("strictGuards withholds the response")

// gate is the response writer of a step that runs while a guard has yet to accept the request.
type gate struct {
	httpwriter.Interceptor
	state                    *request.State
	before                   http.Header // the response headers of earlier steps
	exempt, preflight, begun bool
}

// BeforeHeader decides on the response.
func (g *gate) BeforeHeader(status int) {
	if !httpwriter.Final(status) {
		return
	}
	switch g.begun = true; {
	case status >= http.StatusMultipleChoices || !g.state.Withheld:
	case g.exempt:
		g.state.Withheld = false
	case g.preflight && status != http.StatusSwitchingProtocols:
		// Any client can make its request look like a preflight, so it gets only what a browser reads.
		g.Body = io.Discard
		maps.DeleteFunc(g.Header(), func(name string, _ []string) bool {
			return g.before[name] == nil && name != "Vary" && !strings.HasPrefix(name, "Access-Control-")
		})
	default:
		g.Drop = true
	}
}

// Write implements [http.ResponseWriter].
func (g *gate) Write(p []byte) (int, error) {
	n, err := g.Interceptor.Write(p)
	if g.Drop {
		return 0, errWithheld
	}
	return n, err
}

// ReadFrom implements [io.ReaderFrom].
func (g *gate) ReadFrom(r io.Reader) (int64, error) {
	if !g.begun || g.Drop {
		return io.Copy(struct{ io.Writer }{g}, r)
	}
	return g.Interceptor.ReadFrom(r)
}

// FlushError supports [http.ResponseController].
func (g *gate) FlushError() error {
	err := g.Interceptor.FlushError()
	if g.Drop {
		return errWithheld
	}
	return err
}

// Hijack implements [http.Hijacker].
func (g *gate) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if !g.begun {
		g.BeforeHeader(http.StatusSwitchingProtocols)
	}
	if g.Drop {
		return nil, nil, errWithheld
	}
	return http.NewResponseController(g.ResponseWriter).Hijack()
}
