// Package scratch runs a request through a module that is not stored, for the console's Run button and POST
// /dgate/api/v1/module-test. It uses an in-memory gateway with a copy of the module's namespace (copy.go), guards that
// work without real secrets (guards.go), and a mock in place of the network (upstream.go).
package scratch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// Timeout limits a call to [Run], including the setup of its gateway.
const Timeout = 10 * time.Second

// gatewaySlots limits the number of concurrent gateways, to bound memory use.
var gatewaySlots = make(chan struct{}, 2) //nolint:gochecknoglobals // the limit is process-wide

// logger enables all levels but discards its output. [Run] collects the module's log lines from the gateway's live
// event feed (package tail) instead.
//
//nolint:gochecknoglobals // a constant
var logger = zap.New(zapcore.NewCore(
	zapcore.NewJSONEncoder(zapcore.EncoderConfig{}), zapcore.AddSync(io.Discard), zap.DebugLevel,
)).Named("dgate")

// Run serves test.Request as the gateway would if test.Module were stored, and returns the response with the module's
// log lines. It only reads from db: the module's writes are discarded.
func Run(ctx context.Context, db *state.DB, test adminext.ModuleTest) (*adminext.ModuleTestResult, error) {
	timedOut := resource.Errorf(resource.Overloaded, "the test timed out after %s", Timeout)
	ctx, cancel := context.WithTimeoutCause(change.ForTemporaryStore(ctx), Timeout, timedOut)
	defer cancel()

	select {
	case gatewaySlots <- struct{}{}:
		defer func() { <-gatewaySlots }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}

	request, err := test.Request.ToHTTPRequest(ctx)
	if err != nil {
		return nil, err
	}
	changes, testRoute, err := copyChangesFor(db, test.Module)
	if err != nil {
		return nil, err
	}
	if changes, err = adaptGuardsForTest(changes, request, test); err != nil {
		return nil, err
	}
	return runInGateway(ctx, test, request, changes, testRoute)
}

// runInGateway serves request in a new gateway that holds the resources in changes. testRoute is the route that was
// generated for the module, or nil if a stored route uses the module.
func runInGateway(
	ctx context.Context,
	test adminext.ModuleTest,
	request *http.Request,
	changes []change.Change,
	testRoute *resource.Route,
) (result *adminext.ModuleTestResult, err error) {
	mock := &mockUpstream{fixedBody: test.Upstream}
	network := offline.NewNetwork(mock)
	defer network.End()

	gateway, err := offline.New(
		ctx,
		offline.Options{Network: network, Namespace: test.Module.Namespace, Logger: logger},
	)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, gateway.Close()) }()

	if err := storeCopies(ctx, gateway.Writer(), changes); err != nil {
		return nil, err
	}

	var hooks []string
	if testRoute != nil {
		if hooks, err = completeTestRoute(ctx, gateway, testRoute, test.Request); err != nil {
			return nil, err
		}
	}

	result = &adminext.ModuleTestResult{
		OwnRoute: testRoute != nil, // the request takes the generated route
		Lines:    []adminext.ModuleLine{},
		Steps:    []tail.Step{},
	}
	if test.Module.Schedule != "" || slices.Contains(hooks, "scheduled") {
		result.Lines = append(result.Lines, adminext.ModuleLine{Level: "warn", Text: scheduledNotice})
	}

	if err := serveAndWatch(ctx, gateway, request, result); err != nil {
		return nil, err
	}
	result.Sent = mock.requests() // the outgoing requests, which were only recorded
	return result, nil
}

// scheduledNotice keeps a user from taking the mock upstream's 200 for the result of a job.
const scheduledNotice = "Run sends a request, and does not call scheduled; to run a job, use dgate-cli schedule run"

// storeCopies applies the copied resources. It enables denyByDefault last, because a namespace with that setting
// rejects new unguarded routes.
func storeCopies(ctx context.Context, w *change.Writer, changes []change.Change) error {
	ctx = change.WithDefectsAccepted(ctx) // the copies are no changes, and a test may well be of a defect

	var strictNamespaces []change.Change
	for i, c := range changes {
		if ns, ok := c.Object.(*resource.Namespace); ok && ns.DenyByDefault {
			permissive := *ns
			permissive.DenyByDefault = false
			changes[i].Object = &permissive
			strictNamespaces = append(strictNamespaces, c)
		}
	}

	_, err := w.Apply(ctx, changes...)
	if err == nil && strictNamespaces != nil {
		_, err = w.Apply(ctx, strictNamespaces...)
	}
	return err
}

// completeTestRoute points the generated test route at the mock upstream, which is the service with the route's name,
// unless a requestHandler hook will respond to request. It returns the hooks that run from the route's modules field.
func completeTestRoute(
	ctx context.Context, gateway *offline.Gateway, route *resource.Route, request explain.Request,
) (hooks []string, _ error) {
	request.Namespace = route.Namespace
	explanation, err := gateway.Explain(ctx, request)
	if err != nil {
		return nil, err
	}
	if slices.Contains(explanation.Hooks, "requestHandler") {
		return explanation.Hooks, nil
	}

	withService := *route
	withService.Service = route.Name
	if len(explanation.Hooks) == 0 && len(route.Modules) > 0 {
		// No hook runs from the route's modules field, so the module may have an authenticate hook, which runs only as
		// a step. If the module lacks that hook too, the gateway rejects the step, and the route is stored without it.
		withAuthenticateStep := withService
		withAuthenticateStep.Use = fmt.Appendf(nil, `[{"authenticate": {"module": %q}}]`, route.Modules[0])
		if _, err := gateway.Writer().Apply(ctx, change.Change{Object: &withAuthenticateStep}); err == nil {
			return nil, nil
		}
	}

	_, err = gateway.Writer().Apply(ctx, change.Change{Object: &withService})
	return explanation.Hooks, err
}

// errRequestDone is returned by the Watch callback in serveAndWatch to stop watching once the test request has
// completed. It does not indicate a failure.
var errRequestDone = errors.New("answered")

// serveAndWatch sends request to the gateway and waits for it to complete. It fills result with the response, and with
// the log lines and steps from the gateway's live event feed.
func serveAndWatch(
	ctx context.Context, gateway *offline.Gateway, request *http.Request, result *adminext.ModuleTestResult,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var wg sync.WaitGroup
	started := false
	err := gateway.Tail().Watch(ctx, tail.Filter{}, func(batch tail.Batch) error {
		// Send the request only from the first callback, when the subscription is active and no event can be missed.
		if !started {
			started = true
			wg.Go(func() {
				if err := serve(gateway, request, result); err != nil {
					cancel(err)
				}
			})
		}

		if recordEvents(result, batch) {
			return errRequestDone
		}
		return nil
	})

	wg.Wait()
	if errors.Is(err, errRequestDone) {
		return nil
	}
	return cmp.Or(err, context.Cause(ctx))
}

// recordEvents adds the events of batch to result. It stops at the event of the completed request, and reports whether
// it has found that event.
func recordEvents(result *adminext.ModuleTestResult, batch tail.Batch) (done bool) {
	for _, event := range batch.Events {
		if event.Method == "" { // a log line, and not a request
			line := adminext.ModuleLine{Level: event.Level, Module: event.Module, Text: event.Message}
			result.Lines = append(result.Lines, line)
			continue
		}

		result.Took = event.Took
		result.Steps = append(result.Steps, event.Steps...)
		result.Reason = event.Reason
		result.Route = event.Route
		return true
	}
	return false
}

// serve passes request to the gateway and copies the response into result. Like net/http, it recovers from panics,
// because handlers panic with [http.ErrAbortHandler] to abort a response.
func serve(gateway *offline.Gateway, request *http.Request, result *adminext.ModuleTestResult) (err error) {
	var body truncatedBody
	w := &httpwriter.Recorder{Discard: httpwriter.Discard{}, Body: &body}
	defer func() {
		p := recover()
		result.Broken = p != nil // the response was aborted
		copyResponse(result, w, body)
		if p != nil && p != http.ErrAbortHandler { //nolint:errorlint // net/http also compares by identity
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	gateway.ServeHTTP(w, request)
	return nil
}
