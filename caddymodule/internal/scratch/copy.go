package scratch

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// maxCopiedPerKind is the maximum number of resources of one kind that addAll copies. It does not apply to modules and
// routes, which are copied only if the tested module needs them.
const maxCopiedPerKind = 1000

// copyChangesFor returns changes that copy module, and the resources that it needs, into a test gateway. If no route
// uses the module, it adds a route and returns it as testRoute.
func copyChangesFor(
	db *state.DB,
	module *resource.Module,
) (changes []change.Change, testRoute *resource.Route, err error) {
	c := copier{found: map[resource.Key]resource.Object{module.Key(): module}}
	err = db.View(func(r *state.Reader) error {
		c.reader = r
		return c.gather(module)
	})
	if err != nil {
		return nil, nil, err
	}
	return c.changes(), c.testRoute, nil
}

// copier collects the stored resources that a test of a module needs.
type copier struct {
	reader    *state.Reader
	found     map[resource.Key]resource.Object
	testRoute *resource.Route // the generated route; nil if stored routes use the module
}

// changes returns the changes that store the collected resources, in dependency order.
func (c *copier) changes() []change.Change {
	var changes []change.Change
	for _, kind := range resource.AllKinds {
		for key, object := range c.found {
			if key.Kind == kind.Name {
				changes = append(changes, change.Change{Object: object})
			}
		}
	}
	return changes
}

// gather collects the module's dependencies and the routes that run it. If no route does, it generates one.
func (c *copier) gather(module *resource.Module) error {
	if err := c.addDependencies(module); err != nil {
		return err
	}

	usedByRoute, stepOwner, err := c.addRoutesUsing(module)
	if err != nil {
		return err
	}
	if usedByRoute {
		return nil
	}

	if err := c.addTestRoute(module); err != nil {
		return err
	}
	if stepOwner.Kind == "" {
		return nil
	}
	return c.useStepsOf(stepOwner)
}

// addDependencies copies the module's namespace, its resources of the kinds that every test run gets, and the
// resources that the module refers to.
func (c *copier) addDependencies(module *resource.Module) error {
	if err := c.add(resource.Key{Kind: "namespace", Name: module.Namespace}); err != nil {
		return err
	}
	for _, kind := range resource.AllKinds {
		if !kind.AlwaysCopiedToTestRuns {
			continue
		}
		if err := c.addAll(kind.Name, module.Namespace); err != nil {
			return err
		}
	}
	for _, ref := range module.References() {
		if err := c.add(ref.Target); err != nil {
			return err
		}
	}
	return nil
}

// useStepsOf copies owner, a namespace or service that lists the module as a step, and makes the test route run the
// module through that step, with its options.
func (c *copier) useStepsOf(owner resource.Key) error {
	c.testRoute.Modules = nil
	err := c.add(owner)
	// The steps of a namespace apply to the test route anyway. Those of a service are copied to it.
	if service, ok := c.found[owner].(*resource.Service); ok {
		c.testRoute.Use = service.Use
	}
	return err
}

// addRoutesUsing copies the routes that run module, directly or through modules that import it. usedByRoute reports
// whether there are any. stepOwner is the first namespace or service found that lists one of these modules as a step in
// its use list, or the zero key.
func (c *copier) addRoutesUsing(module *resource.Module) (usedByRoute bool, stepOwner resource.Key, _ error) {
	modules := []resource.Key{module.Key()} // grows by the modules that import these
	for i := 0; i < len(modules); i++ {
		for key, err := range c.reader.Referrers(modules[i]) {
			if err != nil {
				return false, resource.Key{}, err
			}

			switch key.Kind {
			case "route":
				usedByRoute = true
				if err := c.add(key); err != nil {
					return false, resource.Key{}, err
				}
			case "module": // it imports the module, so its routes run the module too
				if importers := modules[1:]; !slices.Contains(importers, key) {
					modules = append(modules, key)
				}
			default:
				if stepOwner.Kind == "" {
					stepOwner = key
				}
			}
		}
	}
	return usedByRoute, stepOwner, nil
}

// add copies a resource and, recursively, the resources that it refers to.
func (c *copier) add(key resource.Key) error {
	if c.found[key] != nil {
		return nil
	}
	object, _, err := state.Load[resource.Object](c.reader, key)
	if err != nil || object == nil {
		return err // a missing resource is reported when the copy is stored
	}

	if secret, ok := object.(*resource.Secret); ok {
		secret.Data = secret.Name // a placeholder: the real value is never copied
	}
	if service, ok := object.(*resource.Service); ok {
		service.ClientCertificate = "" // the copied secret is only a placeholder
		if err := offline.RemoveHealthChecks(service); err != nil {
			return err
		}
	}

	c.found[key] = object
	for _, reference := range object.References() {
		if err := c.add(reference.Target); err != nil {
			return err
		}
	}
	return nil
}

// addAll copies the resources of one kind in a namespace, up to maxCopiedPerKind.
func (c *copier) addAll(kind, namespace string) error {
	n := 0
	for record, err := range c.reader.List(kind, namespace) {
		if err != nil {
			return err
		}
		n++
		if n > maxCopiedPerKind {
			break
		}
		if err := c.add(record.Key); err != nil {
			return err
		}
	}
	return nil
}

// addTestRoute creates a catch-all route for module, and a service of the same name. The route also lists the modules
// that module may import.
func (c *copier) addTestRoute(module *resource.Module) error {
	names, err := c.addPossibleImports(module)
	if err != nil {
		return err
	}

	name, err := c.unusedName(module.Namespace)
	if err != nil {
		return err
	}
	service := &resource.Service{Name: name, Namespace: module.Namespace, URLs: []string{"http://upstream.test"}}
	c.testRoute = &resource.Route{
		Name:      name,
		Namespace: module.Namespace,
		Paths:     []string{"/*"},
		Methods:   []string{"*"},
		Modules:   names,
		Public:    true,
	}
	c.found[service.Key()] = service
	c.found[c.testRoute.Key()] = c.testRoute
	return nil
}

// addPossibleImports copies the other modules whose names appear in module's source. It returns the name of module
// followed by theirs, up to [resource.MaxModules] in all.
func (c *copier) addPossibleImports(module *resource.Module) ([]string, error) {
	names := []string{module.Name}
	for record, err := range c.reader.List("module", module.Namespace) {
		if err != nil {
			return nil, err
		}
		name := record.Key.Name
		mayBeImported := bytes.Contains(module.Payload, []byte(name))
		if !mayBeImported || slices.Contains(names, name) || len(names) >= resource.MaxModules {
			continue
		}

		names = append(names, name)
		if err := c.add(record.Key); err != nil {
			return nil, err
		}
	}
	return names, nil
}

// unusedName returns a name for the generated route and its service that no stored service has.
func (c *copier) unusedName(namespace string) (string, error) {
	name := "test"
	for n := 2; ; n++ {
		_, found, err := c.reader.Get(resource.Key{Kind: "service", Namespace: namespace, Name: name})
		if err != nil || !found {
			return name, err
		}
		name = "test-" + strconv.Itoa(n)
	}
}
