package check

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// checks run in this order, which is also the order of their errors and warnings.
var checks = []func(*checker){
	(*checker).validateProxies,
	(*checker).validatePolicies,
	(*checker).compileModules,
	(*checker).checkNewSecrets,
	(*checker).compileScheduled,
	(*checker).compileSharedModuleSteps,
	(*checker).compileRoutes,
	(*checker).perResourceWarnings,
	(*checker).checkConditions,
	(*checker).checkTokenLimits,
	(*checker).warnAboutSteps,
	(*checker).planWarnings,
	(*checker).missingServiceWarnings,
	(*checker).instanceWarnings,
	(*checker).checkTies,
	(*checker).prepareDrafts,
	(*checker).checkDenials, // needs the programs
	(*checker).checkResponders,
	(*checker).checkSkippedHooks,
	(*checker).skippedServiceStepWarnings,
	(*checker).lateGuardWarnings,
	(*checker).grpcWebWarnings,
	(*checker).exposureWarnings, // skips a change that has errors
	(*checker).identityWarnings,
	(*checker).loginPathWarnings,
	(*checker).hostWarnings,
	(*checker).takenHostWarnings,
	(*checker).firstDomainWarnings,
	(*checker).domainWarnings,
	(*checker).checkCertificateDates,
}

// Changes checks changes against a gateway.
type Changes struct{ *gateway.Gateway }

// Check implements [change.Code]. It collects what the changes affect, runs all checks on that, and returns their
// warnings and all errors at once.
func (g Changes) Check(ctx context.Context, db *state.DB, changes []change.Change) (lint.Findings, error) {
	c := &checker{
		ctx:            ctx,
		db:             db,
		changes:        changes,
		options:        g.Options(),
		engine:         g.Scripts.Engine,
		now:            time.Now(),
		modules:        map[resource.Key]*resource.Module{},
		routes:         map[resource.Key]*resource.Route{},
		invalidModules: map[resource.Key]bool{},
		validated:      map[resource.Object]bool{},
	}

	var err error
	c.table, err = g.AwaitCurrentTable(ctx, db)
	if err != nil {
		return nil, err
	}
	if c.table == nil { // no table is loaded yet
		c.table = &gateway.Table{Domains: router.NoDomains()}
	}

	if err := db.View(c.readStored); err != nil {
		return nil, err
	}

	for _, check := range checks {
		check(c)
	}
	c.dropRepeatedSplitFindings()
	return c.findings, errors.Join(c.errs...)
}

// readStored collects the resources that the checks need, and runs the one check that needs the reader itself.
func (c *checker) readStored(r *state.Reader) error {
	if err := c.gatherAffected(r); err != nil {
		return err
	}
	if err := c.gatherStepLists(r); err != nil {
		return err
	}
	if err := c.gatherSharedStepHolders(r); err != nil {
		return err
	}
	return c.checkModuleEditions(r)
}

// dropRepeatedSplitFindings removes the duplicates among the findings of routes with a split. Such a route is checked
// once for each service that it splits its requests between, and those checks share most steps.
func (c *checker) dropRepeatedSplitFindings() {
	seen := map[lint.Finding]bool{}
	c.findings = slices.DeleteFunc(c.findings, func(f lint.Finding) bool {
		route := c.routes[resource.Key{Kind: f.Resource.Kind, Namespace: f.Resource.Namespace, Name: f.Resource.Name}]
		repeated := seen[f] && route != nil && route.Split != nil
		seen[f] = true
		return repeated
	})
}

// isConfined reports whether the caller must learn nothing about other namespaces.
func (c *checker) isConfined() bool {
	return slices.ContainsFunc(c.changes, func(ch change.Change) bool { return ch.Confined })
}

func (c *checker) warn(found ...lint.Finding) { c.findings = append(c.findings, found...) }

// reject records the errors of a resource. If several resources change, each error about a field names the resource.
func (c *checker) reject(key resource.Key, err error) {
	fields := resource.FieldErrors(err)
	if err != nil && len(fields) == 0 {
		c.errs = append(c.errs, err)
	}

	for _, fe := range fields {
		if len(c.changes) > 1 {
			fe.Sentence = resource.PrefixWithKey(key, fe.Error())
			fe.Of = key
		}
		c.errs = append(c.errs, fe)
	}
}

// rejectCodeErrors records the errors of the engine as errors in a field of a resource.
func (c *checker) rejectCodeErrors(key resource.Key, field, prefix string, err error) {
	found := js.Errors(err)
	if err != nil && len(found) == 0 { // not about the code, such as a canceled context
		c.errs = append(c.errs, err)
	}

	for _, e := range found {
		fe := resource.Invalid(field, "", "%s%s", prefix, e.Error())
		fe.Sentence = resource.CodeProblem(field, fe.Problem)
		c.reject(key, fe)
	}
}

// checker is the input and the result of the checks. Its resources come from one view of the store.
type checker struct {
	ctx     context.Context
	changes []change.Change
	table   *gateway.Table // before the changes
	options *gateway.Options
	engine  *js.Engine
	db      *state.DB
	now     time.Time

	validated            map[resource.Object]bool // see isValid
	changed              map[resource.Key]bool    // created or replaced resources of the kinds in the routing table
	changedProxyServices []*resource.Service      // changed services with a `proxy` object
	changedHolders       []resource.PolicyHolder  // valid changed resources that can have steps
	stepLists            []stepList               // the lists of steps that the changes affect
	changedModules       []*resource.Module
	affectedModuleRoutes []*resource.Route // routes that run modules, if the route or a module changes

	modules map[resource.Key]*resource.Module // all modules that the checks need
	routes  map[resource.Key]*resource.Route  // nil for deleted ones
	// importable holds what scheduled modules can import, by namespace and name.
	importable map[string]map[string]*resource.Module
	holders    map[resource.Key]resource.PolicyHolder // the owners of the steps in stepLists; nil if missing
	loaded     map[resource.Key]bool                  // modules that loadModule has visited

	// moduleUsers are the stored resources that run a changed module, or a module that imports one.
	moduleUsers []resource.Key

	// sharedStepHolders are the namespaces and services with module steps that the changes touch or use.
	sharedStepHolders []resource.PolicyHolder

	invalidModules map[resource.Key]bool        // modules that have errors of their own
	validSteps     map[[sha256.Size]byte]bool   // the results of validatePolicies, by digest
	programs       map[routeEntry]*js.Program   // the programs of affectedModuleRoutes
	sharedPrograms map[resource.Key]*js.Program // the programs of the modules of sharedStepHolders

	exposure *exposure // the namespaces as the changes leave them
	findings lint.Findings
	errs     []error
}
