package adminext

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// maxWait bounds how long a request waits for an index or for a leader.
const maxWait = 5 * time.Second

// Handler is the admin API.
type Handler struct {
	lookupApp   func() (App, error)
	log         *zap.Logger
	crossOrigin *http.CrossOriginProtection
}

// New returns the admin API handler. The handler calls lookup on each request to get the current app. It uses the app's
// logger, or log if no app is available.
func New(lookup func() (App, error), log *zap.Logger) *Handler {
	return &Handler{lookupApp: lookup, log: log, crossOrigin: http.NewCrossOriginProtection()}
}

// call holds the state of one request.
type call struct {
	app App
	db  *state.DB // nil for endpoints that need no store
	w   http.ResponseWriter
	r   *http.Request
	log *zap.Logger

	responseIndex uint64 // the response reflects at least this log index
	// writtenIndex is the log index of the change that this request committed, or 0. If set, it is used for
	// X-DGate-Index instead of responseIndex, which may also cover later changes by other clients.
	writtenIndex uint64

	rights           rights       // the caller's permissions
	lintOptions      lint.Options // what to do about warnings
	isDryRunByReader bool         // true in a dry run by a read-only token

	kind       *resource.Kind // the kind in the path; nil for other endpoints
	pathParams []string       // decoded path parameters, such as namespace and name
}

// ServeHTTP implements [http.Handler].
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{w: w, r: r, log: h.log}
	rep, err := h.dispatch(c)
	if err != nil {
		var isInternal bool
		rep, isInternal = errorReply(err)
		if isInternal && r.Context().Err() == nil { // do not log an error caused by the client disconnecting
			c.logInternal(err)
		}
	}
	rep.write(w, c.indexForHeader())
}

// indexForHeader returns the value of the X-DGate-Index header, which clients pass back as ?index= to read their own
// writes. The value uses the numbering of resource versions and the history, which differs from the Raft log
// index after a restore.
func (c *call) indexForHeader() uint64 {
	index := cmp.Or(c.writtenIndex, c.responseIndex)
	if c.db == nil {
		return index
	}
	return c.db.VersionOfEntry(index)
}

// logInternal logs an error whose details are hidden from the client.
func (c *call) logInternal(err error) {
	c.log.Error(
		"admin request failed", zap.String("method", c.r.Method), zap.String("path", c.r.URL.Path), zap.Error(err),
	)
}

// panicError is a panic recovered while serving a request.
type panicError struct {
	value any
	stack []byte
}

func (e *panicError) Error() string { return fmt.Sprintf("panic: %v\n%s", e.value, e.stack) }

// dispatch authorizes a request and runs its endpoint. The caller writes the reply, unless the endpoint has streamed
// it. A panic other than [http.ErrAbortHandler] is returned as a [panicError].
func (h *Handler) dispatch(c *call) (rep *reply, err error) {
	defer func() {
		if p := recover(); p != nil {
			if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
				panic(p)
			}
			rep = nil
			err = &panicError{value: p, stack: debug.Stack()}
		}
	}()

	e, err := h.admit(c)
	if err != nil {
		return nil, err
	}

	c.prepareContext()
	if err := c.applyLintOptions(); err != nil {
		return nil, err
	}
	if e.secretAction != "" {
		if err := c.requireTrusted(e.secretAction); err != nil {
			return nil, err
		}
	}

	if !e.worksWithoutStore {
		if err := c.openStoreAndCatchUp(); err != nil {
			return nil, err
		}
		if err := c.requireClusterData(e); err != nil {
			return nil, err
		}
	}
	return e.run(c)
}

// admit returns the endpoint of the request, if the caller may use it. It fills in the app, logger, rights and response
// index of c as they become known.
func (h *Handler) admit(c *call) (endpoint, error) {
	if err := h.crossOrigin.Check(c.r); err != nil {
		return endpoint{}, errorWithStatus(
			http.StatusForbidden,
			resource.Unauthorized,
			"cross-origin writes are not allowed",
		)
	}

	// A request with an unverified bearer token learns of a routing error only after the token has been checked. Any
	// other request learns of it at once.
	e, routeErr := c.findEndpoint()
	creds, _ := siteCredentialsOf(c.r)
	if routeErr != nil && creds.unverifiedBearer == "" {
		h.setIndexFromApp(c)
		return endpoint{}, routeErr
	}

	var err error
	if c.app, err = h.lookupApp(); err != nil {
		return endpoint{}, err
	}
	c.log = c.app.Logger()

	if err := c.identifyCaller(); err != nil {
		// responseIndex stays 0, so X-DGate-Index reveals nothing to an unauthenticated caller.
		return endpoint{}, err
	}
	c.responseIndex = c.app.Index()
	if routeErr != nil {
		return endpoint{}, routeErr
	}
	return e, c.authorizeEndpoint(e)
}

// prepareContext adds to the request's context what changes need: their author, the function that authorizes each of
// them, and the options in the request's headers.
func (c *call) prepareContext() {
	ctx := state.WithOrigin(c.r.Context(), c.origin())
	ctx = change.WithAuthorizer(ctx, c.authorizeChange)

	// A plan is the list of changes that apply shows. This header asks for the changed values in it.
	if c.r.Header.Get("X-DGate-Show-Values") == "true" {
		ctx = change.WithPlanDetails(ctx)
	}
	// An unattended change is made by a program, so no person reads its warnings.
	if c.r.Header.Get("X-DGate-Unattended") == "true" {
		ctx = change.WithUnattended(ctx)
	}
	c.r = c.r.WithContext(ctx)
}

// setIndexFromApp sets c.responseIndex for an error response that is sent before the app has been looked up.
func (h *Handler) setIndexFromApp(c *call) {
	if app, err := h.lookupApp(); err == nil {
		c.responseIndex = app.Index()
	}
}

// openStoreAndCatchUp opens the store and sets c.db. It then waits until this node's state is as recent as the
// "consistency" and "index" query parameters require.
func (c *call) openStoreAndCatchUp() error {
	ctx, cancel := context.WithTimeout(c.r.Context(), maxWait)
	defer cancel()

	var err error
	if c.db, err = c.app.State(ctx); err != nil {
		return err
	}
	c.responseIndex = c.db.AppliedIndex()

	query := c.r.URL.Query()
	if err := c.awaitConsistency(ctx, query.Get("consistency")); err != nil {
		return err
	}
	if index := query.Get("index"); index != "" {
		if err := c.awaitIndex(ctx, index); err != nil {
			return err
		}
	}

	c.responseIndex = c.db.AppliedIndex()
	return nil
}

// awaitConsistency waits for this node to catch up with the leader, if the consistency mode requires it.
func (c *call) awaitConsistency(ctx context.Context, mode string) error {
	// Strict mode, in which warnings are errors, defaults to strong consistency, because a follower with stale data
	// could miss a warning.
	if mode == "" && c.lintOptions.Strict {
		mode = "strong"
	}

	switch mode {
	case "", "local":
		return nil
	case "strong":
		err := c.app.Barrier(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			return &resource.Error{Code: resource.NoLeader, Message: "no leader responded in time", Err: err}
		}
		return err
	default:
		return resource.Errorf(resource.BadRequest, "consistency must be local or strong")
	}
}

// awaitIndex waits until this node has applied and serves the index in text, a value of X-DGate-Index.
func (c *call) awaitIndex(ctx context.Context, text string) error {
	index, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return resource.Errorf(resource.BadRequest, "index must be a number, as in X-DGate-Index")
	}

	err = c.db.WaitVersion(ctx, index)
	if errors.Is(err, context.DeadlineExceeded) {
		return resource.Errorf(
			resource.IndexTimeout, "this node has applied index %d, and not yet %d", c.indexForHeader(), index,
		)
	}
	if err != nil {
		return err
	}
	return c.awaitRoutingTable(ctx, index)
}

// awaitRoutingTable waits until the routing table and the certificates reflect index, which this node has already
// applied. The table skips entries that change nothing, so the wait is for the latest change and not for index itself.
// A resource that fails to compile is not an error here, because clients could then not repair it.
func (c *call) awaitRoutingTable(ctx context.Context, index uint64) error {
	compiler := c.writer().Code
	latest := c.db.Changelog().LatestIndex
	if compiler == nil || latest == 0 {
		return nil
	}

	// Read the changelog's last entry, to see whether the table has anything to compile for it. Subscribe starts after
	// the given index.
	changes, needsResync, err := c.db.Subscribe(latest - 1).Poll()
	if err != nil {
		return err
	}
	if !needsResync && len(changes) == 0 {
		return nil // the entry only named a new or recovered cluster, so the table skips it too
	}

	// Of the errors of this wait, only a timeout counts.
	if compiler.WaitUntilLive(ctx, latest) != nil && ctx.Err() != nil {
		return resource.Errorf(resource.IndexTimeout, "this node has index %d, but does not serve it yet", index)
	}
	return nil
}

// endpoint holds the handler and the access rules for one HTTP method on one path.
type endpoint struct {
	run func(*call) (*reply, error)
	// requiredPermission is the permission that the caller must have.
	requiredPermission permission
	// dryRunPermission is enough for requests with dryRun=true. It is zero if the endpoint has no dry run.
	dryRunPermission permission
	// admitsKeysRole is true if the endpoint also admits [resource.RoleKeys].
	admitsKeysRole bool
	// worksWithoutStore is true if the endpoint works without opening the store.
	worksWithoutStore bool
	// secretAction is set on endpoints that expose or replace all secrets, which [call.requireTrusted] restricts. The
	// value names the operation in error messages, for example "a backup".
	secretAction string
}

// secretEndpoints returns the GET and POST endpoints for an operation that exposes all secrets. [call.requireTrusted]
// accepts GET only from the node's own machine. Remote clients must use POST, so that a client that an operator has
// restricted to GET cannot read secrets.
func secretEndpoints(run func(*call) (*reply, error), action string) methods {
	e := endpoint{run: run, requiredPermission: permAdmin, secretAction: action}
	return methods{http.MethodGet: e, http.MethodPost: e}
}

// methods holds the endpoints of one path, keyed by HTTP method.
type methods map[string]endpoint

// findEndpoint finds the endpoint of the request.
func (c *call) findEndpoint() (endpoint, error) {
	segments, ok := splitPath(c.r.URL)
	if !ok {
		return endpoint{}, pageNotFound()
	}

	found, err := c.resolvePath(segments)
	if err != nil {
		return endpoint{}, err
	}

	method := c.r.Method
	if method == http.MethodHead {
		method = http.MethodGet // net/http leaves the body out
	}
	if e, ok := found[method]; ok {
		return e, nil
	}
	return endpoint{}, &methodError{allow: found.allowHeader()}
}

// resolvePath returns the endpoints for a path, given as its segments after /dgate. If the path has a resource kind or
// parameters, resolvePath stores them in c.kind and c.pathParams.
func (c *call) resolvePath(segments []string) (methods, error) {
	for _, p := range fixedPathEndpoints {
		if pathEquals(segments, p.path...) {
			return p.methods, nil
		}
	}

	switch {
	case pathEquals(segments, "schema", "resources"):
		return methods{
			http.MethodGet: {run: resourceSchema, worksWithoutStore: true, requiredPermission: permRead},
		}, nil
	case pathEquals(segments, "schema", "openapi"):
		// Listing this path in fixedPathEndpoints would cause an initialization cycle.
		return methods{http.MethodGet: {run: openAPI, worksWithoutStore: true, requiredPermission: permRead}}, nil
	case len(segments) >= 3 && pathEquals(segments[:3], "api", "v1", "instances"):
		c.pathParams = segments[3:]
		return instanceMethods(c.pathParams)
	case isMemberPath(segments):
		c.pathParams = segments[2:]
		return methods{http.MethodDelete: {run: deleteMember, requiredPermission: permAdmin}}, nil
	case isHistoryPath(segments):
		c.pathParams = segments[1:]
		return historyMethods(segments), nil
	case isRaftAdminPath(segments):
		c.pathParams = segments[1:]
		return raftAdminMethods(segments[1]), nil
	default:
		return c.resolveResourcePath(segments)
	}
}

// resolveResourcePath is [call.resolvePath] for the paths that begin with api/v1/<kind>.
func (c *call) resolveResourcePath(segments []string) (methods, error) {
	if len(segments) < 3 || !pathEquals(segments[:2], "api", "v1") {
		return nil, pageNotFound()
	}
	kind, ok := resource.KindByName(segments[2])
	if !ok || kind.Name != segments[2] { // reject plurals and aliases, so that each resource has one path
		return nil, pageNotFound()
	}

	c.kind = kind
	c.pathParams = segments[3:]
	found, err := c.methodsOfKind(kind)
	isSubresource := len(c.pathParams) > len(kind.KeyFields())
	if isManagedByKeysRole(kind.Name) && !isSubresource {
		found = found.admittingKeysRole()
	}
	return found.withPermissionsOfKind(kind.Name), err
}

// methodsOfKind returns the resource endpoints for the path in c.pathParams. The v1 endpoints are those of the original
// DGate, which takes the rest of the resource's key from the query or the body.
func (c *call) methodsOfKind(kind *resource.Kind) (methods, error) {
	// Segments after the key fields name a subresource, such as the health of a service.
	subresource := c.pathParams[min(len(c.pathParams), len(kind.KeyFields())):]
	switch {
	case kind.Name == "service" && pathEquals(subresource, healthSegment):
		return serviceHealthMethods, nil
	case kind.Name == "domain" && pathEquals(subresource, "status"):
		return domainStatusMethods, nil
	case kind.Name == "consumer" && pathEquals(subresource, usageSegment):
		return consumerUsageMethods, nil
	}

	isDocument := kind.Scope == resource.InCollection
	switch len(c.pathParams) {
	case 0: // /api/v1/<kind>
		if isDocument {
			return v1DocumentListMethods, nil
		}
		return v1KindMethods, nil
	case len(kind.KeyFields()): // the whole key is in the path
		return itemMethods, nil
	case 1: // only the name or id is in the path
		if isDocument {
			return v1DocumentMethods, nil
		}
		return v1ItemMethods(kind), nil
	case 2: // the namespace and the collection of documents
		if isDocument {
			return documentListingMethods, nil
		}
	}
	return nil, pageNotFound()
}

// allowHeader returns the value of the Allow header.
func (m methods) allowHeader() string {
	var names []string
	for name := range m {
		names = append(names, name)
		if name == http.MethodGet {
			names = append(names, http.MethodHead)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
