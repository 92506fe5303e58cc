package model

// The statements of which [streamHabits] consist. They use the variables that workerWith and hookWith declare.
const (
	abortOnDisconnect = `request.signal.addEventListener("abort", () => controller.abort());`
	abortOnTimer      = `setTimeout(() => controller.abort(), delay);`
	throwOnTimer      = `setTimeout(() => { throw new Error("late") }, delay);`

	returnFetched     = `return fetch(request, { signal: controller.signal });`
	returnWithTimeout = `return fetch(request, {
		signal: AbortSignal.any([controller.signal, AbortSignal.timeout(delay)]),
	});`
	returnOwnStream = `const response = await fetch(request, { signal: controller.signal });
		const transform = (chunk, stream) => stream.enqueue(chunk);
		return new Response(response.body.pipeThrough(new TransformStream({ transform })), response);`

	returnFromURL     = `return fetch("UPSTREAM/fetched", { signal: controller.signal });`
	returnFromService = `return service("up").fetch("/", { signal: controller.signal });`
)

// streamHabits are modules that leave something behind while their response is sent: a timer, a listener, a stream or
// background work. Only playTimers and playVMs use them, because their requests say how long a timer is.
var streamHabits = map[string]string{
	"request-timer":  hookWith("requestModifier", throwOnTimer),
	"response-timer": hookWith("responseModifier", throwOnTimer),
	"choose-timer":   hookWith("fetchUpstream", throwOnTimer+`return service("up");`),
	"fetch-timer":    hookWith("requestHandler", abortOnTimer+returnFromURL),
	"service-timer":  hookWith("requestHandler", abortOnTimer+returnFromService),
	"error-timer": hookWith("errorHandler", abortOnTimer+returnFromService) +
		`export const requestModifier = () => { throw new Error("early") };`,

	"worker-timer":            workerWith(abortOnTimer + returnFetched),
	"worker-timeout":          workerWith(returnWithTimeout),
	"worker-signal":           workerWith(`return fetch(request, { signal: request.signal });`),
	"worker-listener":         workerWith(abortOnDisconnect + returnFetched),
	"worker-listener-timer":   workerWith(abortOnDisconnect + abortOnTimer + returnFetched),
	"worker-listener-timeout": workerWith(abortOnDisconnect + returnWithTimeout),
	"worker-own-stream":       workerWith(abortOnDisconnect + abortOnTimer + returnOwnStream),
	"worker-wait-until": workerWith(abortOnDisconnect + abortOnTimer +
		`ctx.waitUntil((await fetch("UPSTREAM/report")).text());` + returnFetched),
}

const declareVariables = `const controller = new AbortController();
	const delay = Number(request.headers.get("X-Timer"));`

func workerWith(statements string) string {
	return `export default { async fetch(request, env, ctx) { ` + declareVariables + statements + ` } };`
}

func hookWith(name, statements string) string {
	return hookOf(name, `const request = ctx.request();`+declareVariables+statements)
}
