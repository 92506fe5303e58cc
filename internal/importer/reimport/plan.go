package reimport

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Options configure [Import.Plan].
type Options struct {
	// Namespace is the stored or new namespace.
	Namespace *resource.Namespace
	// Prune deletes the leftovers: the resources of an earlier import that the files no longer have.
	Prune bool
	// ChangedSecrets are the stored secrets to which the import gives another value.
	ChangedSecrets map[resource.Key]bool
	// Usernames has the username in the files of each imported consumer, by its name.
	Usernames map[string]string
}

// Plan is the change that an import makes.
type Plan struct {
	Put      []resource.Object
	Delete   []resource.Key
	Warnings lint.Findings
	// OfUncertainOrigin names the routes and keys that stay, although they may be from an earlier version of the files.
	OfUncertainOrigin []string
	// BlocksRoute is true if a route that is not imported begins to respond 501.
	BlocksRoute bool
}

// planner holds the state of one call of [Import.Plan].
type planner struct {
	*Import
	Options
	plan Plan

	imported        map[resource.Key]resource.Object
	routesByClaim   map[string]*resource.Route // the imported routes, by each set of requests that they match
	used            map[resource.Key]bool      // what the resources that stay depend on
	vacatedPrefixes []string                   // beginnings of the paths that a stored route gives up
	admitsNewKeys   bool                       // whether a key is new, or has other groups
	revokedLogins   map[login]bool
}

// Plan marks the imported resources as this import's, and returns what to store and delete. It modifies stored
// resources that have to change. Afterwards, no leftover (a resource of an earlier import that the files no longer
// have) admits a request that was rejected before.
func (im *Import) Plan(imported []resource.Object, options Options) (*Plan, error) {
	p := &planner{
		Import:        im,
		Options:       options,
		plan:          Plan{Put: slices.Clone(imported)},
		routesByClaim: indexByClaim(imported),
		used:          map[resource.Key]bool{},
	}

	p.nameKeys(imported)
	p.copyStoredSettings(imported)
	p.imported = indexByKey(imported)
	if err := p.checkNames(imported); err != nil {
		return nil, err
	}

	p.recordRevokedLogins(imported)
	p.markUsed(p.Namespace)

	for _, obj := range imported {
		p.recordImported(obj)
	}

	// Leftover routes that stay give up the paths that imported routes now have.
	for _, route := range OfType[*resource.Route](p.stored) {
		if p.imported[route.Key()] == nil && p.ownedByThisImport[route.Key()] && !p.Prune {
			p.dropReplacedPaths(route)
		}
	}

	// In the order of Kinds, a resource comes before those that it uses, so they are marked as used in time.
	for _, obj := range p.stored {
		if p.imported[obj.Key()] == nil {
			p.decideUnimported(obj)
		}
	}
	return &p.plan, nil
}

// recordImported marks an imported resource as this import's, and records what it uses and how it differs from the
// stored one.
func (p *planner) recordImported(obj resource.Object) {
	old := p.storedByKey[obj.Key()]
	if p.IsFromOtherImport(obj.Key()) && p.format == Kong {
		p.warn(
			lint.ImportConflict, obj.Key(), "is taken over from the import %s, whose other resources stay",
			importNameOf(old),
		)
	}
	// OpenAPI also edits routes that it has not made.
	if old == nil || p.ownedByThisImport[obj.Key()] || p.format == Kong {
		p.MarkOwned(obj)
	}
	p.markUsed(obj)
	p.recordEffectsOnLeftovers(old, obj)
}

// decideUnimported decides what happens to a stored resource that the import does not have. It is a leftover if an
// earlier import of the same name has made it, which p.ownedByThisImport tells. p.doubtful has those for which that is
// uncertain.
func (p *planner) decideUnimported(obj resource.Object) {
	switch key := obj.Key(); {
	case !p.ownedByThisImport[key]:
		if route, ok := obj.(*resource.Route); ok && p.usesImportedService(route) {
			p.protectForeignRoute(route)
		}
		p.markUsed(obj)
		if p.doubtful[key] && (key.Kind == "route" || key.Kind == "key") {
			p.plan.OfUncertainOrigin = append(p.plan.OfUncertainOrigin, key.String())
		}
	case p.used[key]:
		p.markUsed(obj)
		p.warn(
			lint.ImportLeftover,
			key,
			"is left over from an earlier import, and stays because another resource uses it",
		)
	case p.Prune:
		p.plan.Delete = append(p.plan.Delete, key)
	default:
		p.keepLeftover(obj)
	}
}

// warn adds a warning whose message begins with the resource.
func (p *planner) warn(rule lint.Rule, key resource.Key, format string, args ...any) {
	p.plan.Warnings = append(p.plan.Warnings, rule.At(key, "", "%s %s", key, fmt.Sprintf(format, args...)))
}

// nameKeys gives each imported API key the name of the stored one with the same hash. If there is none and its name is
// taken, it gets a numbered one, such as alice-2.
func (p *planner) nameKeys(imported []resource.Object) {
	byHash := map[string]string{}
	taken := map[string]bool{}
	lastNumber := map[string]int{}
	for _, k := range OfType[*resource.APIKey](p.stored) {
		byHash[k.Hash] = k.Name
		taken[k.Name] = true
	}

	for _, k := range OfType[*resource.APIKey](imported) {
		if name := byHash[k.Hash]; name != "" {
			k.Name = name
			continue
		}
		for taken[k.Name] {
			lastNumber[k.Consumer]++
			k.Name = k.Consumer + "-" + strconv.Itoa(lastNumber[k.Consumer]+1)
		}
		taken[k.Name] = true
	}
}

// importRevocationTime is the expiry, in Unix time, with which an import revokes a leftover key. Any other expiry was
// set by the user.
const importRevocationTime = 1

const staysExpiredMessage = "stays expired; remove it from the file, or clear its expiresAt"

// copyStoredSettings gives imported keys and consumers the fields of the stored ones that no file can set.
func (p *planner) copyStoredSettings(imported []resource.Object) {
	reassigned := map[string]bool{} // consumers whose name, such as alice-2, has passed to another user
	for _, k := range OfType[*resource.APIKey](imported) {
		old, isStored := p.storedByKey[k.Key()].(*resource.APIKey)
		if !isStored || old.ExpiresAt.Unix() == importRevocationTime {
			continue
		}

		if old.Consumer != k.Consumer {
			reassigned[k.Consumer] = true
		}
		k.ExpiresAt = old.ExpiresAt
		if k.ExpiresAt.HasPassed(time.Now()) {
			p.warn(lint.ImportKeepsRevocation, k.Key(), staysExpiredMessage)
		}
	}

	for _, c := range OfType[*resource.Consumer](imported) {
		p.copyConsumerSettings(c, reassigned[c.Name])
	}
}

// copyConsumerSettings is copyStoredSettings for one consumer, whose username it also records. A consumer whose name
// now stands for someone else does not inherit the plan and data. reassigned says that it gets a key of another
// consumer.
func (p *planner) copyConsumerSettings(c *resource.Consumer, reassigned bool) {
	old, isStored := p.storedByKey[c.Key()].(*resource.Consumer)
	switch {
	case isStored && reassigned:
		p.warn(lint.ImportResetsConsumer, c.Key(), "gets a key of another consumer, so its plan and data are reset")
	case p.changesUsername(c.Key()):
		p.warn(
			lint.ImportResetsConsumer, c.Key(), "now stands for another username, so its plan and data are reset",
		)
	case isStored:
		c.Plan = old.Plan
		c.Data = old.Data
	}

	if isStored {
		c.Suspended = old.Suspended
	}
	if username := p.Usernames[c.Name]; username != c.Name {
		setData(c, "importUsername", username)
	}
}

// recordEffectsOnLeftovers records how an imported resource affects leftovers. old is its stored version, and may be
// nil.
func (p *planner) recordEffectsOnLeftovers(old, obj resource.Object) {
	switch obj := obj.(type) {
	case *resource.APIKey:
		before, ok := old.(*resource.APIKey)
		sameAccess := ok && before.Consumer == obj.Consumer && before.ExpiresAt.Equal(obj.ExpiresAt.Time)
		p.admitsNewKeys = p.admitsNewKeys || !sameAccess
	case *resource.Consumer:
		before, ok := old.(*resource.Consumer)
		p.admitsNewKeys = p.admitsNewKeys || (ok && !slices.Equal(before.Tags, obj.Tags))
	case *resource.Route:
		if before, ok := old.(*resource.Route); ok {
			p.recordVacatedPaths(before, before.Paths)

			// The server takes public: true as an acknowledgment and does not warn, so the warning has to come from
			// here.
			if obj.Public && !before.Public {
				p.warn(lint.ImportChangesAccess, obj.Key(), "becomes public")
			}
		}
	}
}

// protectForeignRoute keeps a route that this import has not made, but whose service is imported, from admitting more
// than before.
func (p *planner) protectForeignRoute(route *resource.Route) {
	services := p.keepLostSteps(route)
	changed := len(services) > 0
	for _, service := range services {
		p.warn(
			lint.ImportChangesAccess, route.Key(),
			"is not from this import, and gets the steps that service %s loses; review its use",
			service,
		)
	}

	if p.admitsRevokedLogin(route) && !bytes.Contains(route.Use, []byte(closedMessage)) {
		changed = true
		p.plan.BlocksRoute = true
		p.closeRoute(route)
		p.warn(
			lint.ImportChangesAccess, route.Key(),
			"now responds 501, because %s; update its use, and remove the first step", revokedReason,
		)
	}

	if changed {
		p.plan.Put = append(p.plan.Put, route)
	}
}

// keepLeftover warns about a leftover that stays, and changes it so that it admits no more than before.
func (p *planner) keepLeftover(obj resource.Object) {
	stateNote := ""
	changed := importNameOf(obj) != p.name // MarkOwned will change its tags
	switch obj := obj.(type) {
	case *resource.APIKey: // it would be valid for every new route
		stateNote = ", and is revoked"
		if !obj.ExpiresAt.HasPassed(time.Now()) {
			obj.ExpiresAt = resource.Time{Time: time.Unix(importRevocationTime, 0).UTC()}
			changed = true
		}
	case *resource.Route:
		if len(obj.Paths) == 0 { // imported routes have taken all its paths
			p.plan.Delete = append(p.plan.Delete, obj.Key())
			return
		}
		stateNote = ", and still serves"
		changed = true
		p.keepLostSteps(obj)
		if bytes.Contains(obj.Use, []byte(closedMessage)) {
			stateNote = ", and responds 501"
		} else if reason := p.weakeningReason(obj); reason != "" {
			stateNote = ", and now responds 501, because " + reason
			p.plan.BlocksRoute = true
			p.closeRoute(obj)
		}
	}

	p.MarkOwned(obj)
	if changed {
		p.plan.Put = append(p.plan.Put, obj)
	}
	p.warn(lint.ImportLeftover, obj.Key(), "is left over from an earlier import%s; --prune deletes it", stateNote)
}

// markUsed records that the resources that obj depends on are still needed.
func (p *planner) markUsed(obj resource.Object) {
	for _, key := range dependenciesOf(obj) {
		p.used[key] = true
	}
}

// secretCall matches a call such as getSecret("name") in the source of a module.
var secretCall = regexp.MustCompile(`[sS]ecret\(["']([\w.-]+)["']\)`)

// dependenciesOf returns the resources that one uses directly.
func dependenciesOf(obj resource.Object) (keys []resource.Key) {
	for _, ref := range obj.References() {
		keys = append(keys, ref.Target)
	}

	switch obj := obj.(type) {
	case resource.PolicyHolder:
		for _, use := range resource.SecretUses(obj) {
			keys = append(keys, use.Secret)
		}
	case *resource.Module:
		for _, call := range secretCall.FindAllSubmatch(obj.Payload, -1) {
			keys = append(keys, resource.Key{Kind: "secret", Namespace: obj.Namespace, Name: string(call[1])})
		}
	}
	return keys
}
