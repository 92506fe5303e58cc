package hook

import "github.com/dgate-io/caddy-dgate/internal/js"

// Index of each hook in [Hooks]. It is also the hook's position in the bit mask of hooks that a compiled program
// defines.
const (
	FetchUpstream = iota
	RequestModifier
	ResponseModifier
	ErrorHandler
	RequestHandler
	Scheduled
	Authenticate
	ClientMessage
	UpstreamMessage
)

// Hook describes one of the functions that the gateway looks for in a module.
type Hook struct {
	// Name is the function's name in a module.
	Name string
	// Alias is another name that is accepted, or empty.
	Alias string
	// Member names a method of the module's default export that can be used instead of the hook, or is empty. The
	// method has different parameters from the hook.
	Member string
	// Lenient allows a module to export a non-function under the hook's name. This keeps modules working that used the
	// name before the hook was introduced.
	Lenient bool
	// RunsOnlyByPolicy is true if the hook runs only where a policy asks for it, and must be a named export. Elsewhere,
	// a function of this name is not a hook. Such hooks come last in [Hooks].
	RunsOnlyByPolicy bool
	// Params lists the names of the hook's parameters.
	Params []string
	// Doc is a one-sentence description for module authors.
	Doc string
}

// Hooks lists all hooks. Export lookup, metrics, and the generated docs and TypeScript types are derived from it.
var Hooks = [...]Hook{
	FetchUpstream: {
		Name: "fetchUpstream", Alias: "fetchUpstreamUrl", Params: []string{"ctx"},
		Doc: "Chooses the upstream: returns service(name), a URL, a list of ctx.service().targets() with the best " +
			"first, or nothing for the route's own service.",
	},
	RequestModifier: {
		Name: "requestModifier", Params: []string{"ctx"},
		Doc: "Modifies the request before it is proxied, or responds to it.",
	},
	ResponseModifier: {
		Name: "responseModifier", Params: []string{"ctx", "upstream"},
		Doc: "Modifies the upstream response before it is sent to the client.",
	},
	ErrorHandler: {
		Name: "errorHandler", Params: []string{"ctx", "error"},
		Doc: "Responds to the request when the upstream or another hook fails.",
	},
	RequestHandler: {
		Name: "requestHandler", Member: "fetch", Params: []string{"ctx"},
		Doc: "Responds to the request, in place of an upstream.",
	},
	Scheduled: {
		Name: "scheduled", Params: []string{"event"}, Lenient: true,
		Doc: "Runs on the module's cron schedule, on one node of the cluster.",
	},
	Authenticate: {
		Name: "authenticate", Params: []string{"ctx"}, RunsOnlyByPolicy: true,
		Doc: "Returns the user of the request, for the policy authenticate. Any other result rejects the request.",
	},
	ClientMessage: {
		Name: "clientMessage", Params: []string{"ctx", "message"}, RunsOnlyByPolicy: true,
		Doc: "Reads, changes or drops a WebSocket message from the client, for the policy websocket.",
	},
	UpstreamMessage: {
		Name: "upstreamMessage", Params: []string{"ctx", "message"}, RunsOnlyByPolicy: true,
		Doc: "Reads, changes or drops a WebSocket message from the upstream, for the policy websocket.",
	},
}

// Names returns the names of the hooks in the order of [Hooks], without those that run only by a policy.
func Names() (names []string) {
	for _, h := range Hooks {
		if !h.RunsOnlyByPolicy {
			names = append(names, h.Name)
		}
	}
	return names
}

// WithHookNames returns a copy of o that makes the engine look up each of the [Hooks] by its Name, Alias and Member.
func WithHookNames(o js.Options) js.Options {
	o.Hooks = nil
	o.Aliases = map[string]string{}
	o.DefaultExportMethods = map[string]string{}
	o.WorkerMethods = []string{Hooks[RequestHandler].Member, Hooks[Scheduled].Name}
	o.MessageHooks = []string{Hooks[ClientMessage].Name, Hooks[UpstreamMessage].Name}

	for _, h := range Hooks {
		o.Hooks = append(o.Hooks, h.Name)
		if h.RunsOnlyByPolicy {
			o.ExplicitHooks = append(o.ExplicitHooks, h.Name)
		}
		if h.Alias != "" {
			o.Aliases[h.Name] = h.Alias
		}
		if h.Member != "" {
			o.DefaultExportMethods[h.Name] = h.Member
		}
		if h.Lenient {
			o.LenientHooks = append(o.LenientHooks, h.Name)
		}
	}
	return o
}
