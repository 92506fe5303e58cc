package chain

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/admission"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// serveGated calls serve with a [gate] as the response writer of a step, so that the step cannot respond with a
// success before the guards (the steps that admit only some clients) have accepted the request. If the gate withholds
// the response, the headers that the step has set are undone and the result is an error with status 403.
func (run *run) serveGated(
	st *step, w http.ResponseWriter, r *http.Request, serve func(http.ResponseWriter) error,
) (err error) {
	g := &gate{state: &request.StateOf(r).Script.Admission, step: st.admission, isPreflight: router.IsPreflight(r)}
	g.ResponseWriter = w
	g.HeaderHook = g // the embedded Interceptor calls g.BeforeHeader
	if !st.admission.MayAlwaysRespond {
		g.earlierHeaders = w.Header().Clone()
	}

	defer func() {
		if !g.DropResponse {
			return
		}

		// A proxy aborts with a panic if it cannot write a whole body. The client has received nothing, so the
		// connection can stay open.
		panicValue := recover()
		if panicValue != nil && panicValue != http.ErrAbortHandler { //nolint:errorlint // compared as it is thrown
			panic(panicValue)
		}

		clear(w.Header())
		maps.Copy(w.Header(), g.earlierHeaders)
		err = run.withheldError(st)
	}()

	// A step that has written nothing still responds, so the gate must decide about that response too.
	if err = serve(g); err == nil && !g.decided {
		g.BeforeHeader(http.StatusOK) // the status that the server would send
	}
	return err
}

// withheldError returns the error for a step whose response the gate has withheld.
func (run *run) withheldError(st *step) error {
	source := run.chain.Source.Steps[st.index]
	name := cmp.Or(source.Policy, "module "+source.Module)
	return httpmsg.Errorf(http.StatusForbidden,
		"%s has responded before the guards have accepted the request: "+
			"move it after them, or set public: true on its step", name)
}

// errWithheld stops a step from writing a withheld body, which may be an endless stream.
var errWithheld = errors.New("the response is withheld, because a guard has yet to accept the request")

// gate is the response writer of a step that runs while a guard has yet to accept the request.
type gate struct {
	httpwriter.Interceptor
	state          *admission.State // whether the guards have accepted the request
	step           admission.Step   // whether this step may respond before that
	earlierHeaders http.Header      // the response headers of earlier steps
	isPreflight    bool
	decided        bool // BeforeHeader has seen the final status
}

// BeforeHeader decides whether the response is sent, reduced to its CORS headers, or withheld.
func (g *gate) BeforeHeader(status int) {
	if !httpwriter.IsFinalStatus(status) {
		return
	}

	g.decided = true
	switch {
	case g.state.MaySend(g.step, status): // the response goes out unchanged
	case g.isPreflight && status != http.StatusSwitchingProtocols:
		// Any client can make its request look like a preflight, so it gets only what a browser reads.
		g.Body = io.Discard
		maps.DeleteFunc(g.Header(), func(name string, _ []string) bool {
			return g.earlierHeaders[name] == nil && name != "Vary" && !strings.HasPrefix(name, "Access-Control-")
		})
	default:
		g.DropResponse = true
	}
}

// Write implements [http.ResponseWriter].
func (g *gate) Write(p []byte) (int, error) {
	n, err := g.Interceptor.Write(p)
	if g.DropResponse {
		return 0, errWithheld
	}
	return n, err
}

// ReadFrom implements [io.ReaderFrom].
func (g *gate) ReadFrom(r io.Reader) (int64, error) {
	if !g.decided || g.DropResponse {
		// The wrapper hides this method from io.Copy, so that the data goes through Write.
		return io.Copy(struct{ io.Writer }{g}, r)
	}
	return g.Interceptor.ReadFrom(r)
}

// FlushError supports [http.ResponseController].
func (g *gate) FlushError() error {
	err := g.Interceptor.FlushError()
	if g.DropResponse {
		return errWithheld
	}
	return err
}

// Hijack implements [http.Hijacker].
func (g *gate) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if !g.decided {
		g.BeforeHeader(http.StatusSwitchingProtocols)
	}
	if g.DropResponse {
		return nil, nil, errWithheld
	}
	return http.NewResponseController(g.ResponseWriter).Hijack()
}
