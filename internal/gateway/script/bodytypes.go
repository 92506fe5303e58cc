package script

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// bodyNames matches the names by which a responseModifier accesses a body, such as readBody.
var bodyNames = regexp.MustCompile(`\b(?:\w*Body|\w*Json|body|Response|HTMLRewriter)\b`)

// upstreamNames finds the variables that hold the upstream response: the second parameter of responseModifier, and the
// result of ctx.upstream().
var upstreamNames = regexp.MustCompile(`\bresponseModifier\b[^(;]*\([^,()]*,\s*(\w+)|(\w+)\s*=\s*\w+\.upstream\(\)`)

// fetchReads finds calls such as x.json(). They count only for the upstream response, because any Response has them.
var fetchReads = regexp.MustCompile(`(\w+)(?:\(\))?[?!]?\s*\.(?:json|text|arrayBuffer|formData)\b`)

// readsLikeFetch reports whether source calls a body method of the Fetch API on the upstream response.
func readsLikeFetch(source []byte) bool {
	names := []string{"upstream"}
	for _, match := range upstreamNames.FindAllSubmatch(source, -1) {
		names = append(names, string(match[1])+string(match[2])) // only one of the two groups is set
	}
	return slices.ContainsFunc(fetchReads.FindAllSubmatch(source, -1), func(match [][]byte) bool {
		return slices.Contains(names, string(match[1]))
	})
}

// mentionsWaitUntil reports whether the modules may use ctx.waitUntil.
func mentionsWaitUntil(modules []*resource.Module) bool {
	return slices.ContainsFunc(modules, func(m *resource.Module) bool {
		return bytes.Contains(m.Payload, []byte("waitUntil"))
	})
}

// mentionsBodies reports whether the modules may read or replace a body.
func mentionsBodies(modules []*resource.Module) bool {
	return slices.ContainsFunc(modules, func(m *resource.Module) bool {
		return bodyNames.Match(m.Payload) || readsLikeFetch(m.Payload)
	})
}

// bodyTypes returns the response bodies that a program reads: those in its export `bodies`. Without that export, its
// source is searched for signs that it uses bodies. A module that uses them will test for status 200, while any other
// expects to see 206 and 304 too. The result decides what the hook sees, but not what is sent to the upstream.
func bodyTypes(prog *js.Program, modules []*resource.Module) hook.BodyTypes {
	if types, err := hook.ParseBodyTypes(prog.DataExportJSON("bodies")); err == nil {
		return types
	}
	return hook.BodyTypes{Mentioned: prog.HasHook(hook.ResponseModifier) && mentionsBodies(modules)}
}

// checkBodies warns about an invalid export `bodies`. It is no error, because a module may use the name otherwise.
func checkBodies(prog *js.Program) lint.Findings {
	export := prog.DataExportJSON("bodies")
	if export == nil || !prog.HasHook(hook.ResponseModifier) {
		return nil
	}
	if _, err := hook.ParseBodyTypes(export); err != nil {
		return lint.Findings{lint.InvalidBodies.New(
			`%s: the export bodies has no effect, because %v; expected a list such as ["text/html"]`, prog.Entry(), err,
		)}
	}
	return nil
}

// readsResponseBody reports whether the program is allowed to read the body of a response.
func (p *program) readsResponseBody() bool {
	return p.prog.HasHook(hook.ResponseModifier) && !p.bodies.ReadsNone()
}

// MayRepeatRequest reports whether responseModifier may need more of the response than the client asks for. If so, the
// caller must call SetRepeatHandler.
func (rn *Runner) MayRepeatRequest() bool {
	return rn.readsResponseBody() && httpmsg.MayGetPartialResponse(rn.req)
}

// SetRepeatHandler sets the handler that gets the request a second time, if the hook turns out to need that.
func (rn *Runner) SetRepeatHandler(next Next) {
	rn.state.NoteMayRepeat()
	rn.repeater = hook.NewRepeater(rn.req, next, rn.state.Decisions().ReplacedHeaders)
}
