package kong

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// entities are the contents of a file, with nested and top-level forms unified and references resolved.
type entities struct {
	hasUnmarkedRegexps bool // before format 3.0, a regular expression has no prefix
	passwordsAreHashed bool // whether passwords are hashes

	identifiesByHeader         bool // whether a plugin identifies consumers only in identityHeader
	readsKeysFromAuthorization bool // whether a key-auth reads Authorization
	tagsDifferFromGroups       bool // whether the tags of a consumer differ from Kong's X-Consumer-Groups

	services        []*service
	routes          []*route
	consumers       []*consumer
	consumersByList map[string][]*consumer // by each of the credentialLists, those with entries in it
	upstreams       map[string]*upstream
	enabledPlugins  []*plugin
	plugins         map[scope][]*plugin // by route and service; they may also have a consumer

	byName        map[[2]string]any // by kind, and name or ID
	defaults      *object
	sharedConfigs *object // decK's _plugin_configs
}

// route is a Kong route.
type route struct {
	*object
	name    string
	service *service
}

// scope is what a plugin is attached to. The zero value is global.
type scope struct {
	route    *route
	service  *service
	consumer *consumer
}

// plugin is one configured instance of a Kong plugin.
type plugin struct {
	*object
	scope
	name               string
	config             *object
	appliesToSomeRoute bool // whether a route is in its scope

	cachedConversion *conversion // cached if it does not depend on the route
}

// load reads all entities of a file, each kind after those that it can refer to. Problems are recorded in the
// converter.
func (c *converter) load(file *object) {
	c.upstreams = map[string]*upstream{}
	c.plugins = map[scope][]*plugin{}
	c.byName = map[[2]string]any{}
	c.loadSettings(file)

	for _, o := range file.children("certificates", "certificate") {
		c.registerForReferences("certificate", o, o) // the object itself serves as the entity
		o.reportUnconvertedFields("certificate")
	}
	if file.has("snis") {
		c.report(Omitted, file.line("snis"), "snis has no equivalent; %s", serverCertificates)
	}

	for _, o := range file.children("upstreams", "upstream") {
		c.loadUpstream(o)
	}
	for _, o := range file.children("targets", "target") {
		if u, ok := resolveRef[*upstream](o, "upstream", true); ok { // true: required
			u.addTarget(o)
		}
	}

	c.loadConsumers(file)
	for _, o := range file.children("services", "service") {
		c.loadService(o)
	}
	for _, o := range file.children("routes", "route") {
		c.loadRoute(o, nil)
	}
	c.loadAllPlugins(file)
}

// loadSettings reads the top-level fields that apply to the whole file.
func (c *converter) loadSettings(file *object) {
	switch version := file.text("_format_version"); version {
	case "1.1", "2.1":
		c.hasUnmarkedRegexps = true
	case "3.0", "3":
	default:
		file.reportInvalid("_format_version", `must be "1.1", "2.1" or "3.0"`)
	}

	// With _transform: false, Kong stores the passwords as they are, so the file has their hashes.
	c.passwordsAreHashed = !file.boolean("_transform", true)
	c.defaults = file.child("_info").child("defaults")
	c.sharedConfigs = file.child("_plugin_configs")
	if tags := file.child("_info").node("select_tags"); tags != nil && len(tags.Content) > 0 {
		c.SuggestedProject = validName("kong", c.expand(tags.Content[0]).text)
	}
}

// loadAllPlugins reads the file's own plugins, those that are nested in its entities, and its filter chains.
func (c *converter) loadAllPlugins(file *object) {
	c.loadPlugins(file, scope{})
	for _, s := range c.services {
		c.loadPlugins(s.object, scope{service: s})
	}
	for _, r := range c.routes {
		c.loadPlugins(r.object, scope{route: r})
	}
	for _, u := range c.consumers {
		c.loadPlugins(u.object, scope{consumer: u})
	}
	for _, group := range file.children("consumer_groups", "consumer group") {
		c.loadPlugins(group, scope{})
	}

	// Filter chains are treated as a global plugin that cannot be converted. Such a plugin closes every route, which
	// then responds with an error.
	if file.has("filter_chains") {
		file.startLine = file.line("filter_chains")
		c.attachPlugin(&plugin{object: file, name: "filter_chains", config: c.newObject("", nil)})
		file.blockingFindings = []*Finding{
			c.report(Blocked, file.startLine, "WebAssembly filters have no equivalent and may be guards"),
		}
	}
}

// reportUnusedPlugins reports the plugins that no imported route runs. They may be meant for those of another file.
func (c *converter) reportUnusedPlugins() {
	for _, p := range c.enabledPlugins {
		s := p.service
		if p.route != nil {
			s = p.route.service
		}
		if !p.appliesToSomeRoute && (s == nil || s.enabled) {
			c.report(
				Omitted, p.startLine,
				"%s applies to no route; if its routes are in other files, pass all files to one import", p.label,
			)
		}
	}
}

// registerForReferences makes an entity known by its ID and by the values of some fields.
func (c *converter) registerForReferences(kind string, entity any, o *object, fields ...string) {
	for _, field := range append(fields, "id") {
		key := [2]string{kind, o.text(field)}
		if other := c.byName[key]; other != nil && other != entity {
			o.reportInvalid(field, "is already used by another "+kind)
		}
		if key[1] != "" {
			c.byName[key] = entity
		}
	}
}

// resolveRef returns the entity that o refers to in the field that is named after its kind.
func resolveRef[T any](o *object, kind string, required bool) (T, bool) {
	if required && !o.has(kind) {
		o.reportInvalid(kind, "is required")
	}
	return resolveRefField[T](o, kind, kind)
}

// resolveRefField returns the entity that a field refers to, by a name, an ID, or a mapping that has one of them.
func resolveRefField[T any](o *object, field, kind string) (entity T, ok bool) {
	if !o.has(field) {
		return entity, false
	}

	var name string
	if o.node(field).Kind == yaml.MappingNode {
		ref := o.child(field)
		name = cmp.Or(ref.text("id"), ref.text("name"), ref.text("username"))
	} else {
		name = o.text(field)
	}

	if entity, ok = o.converter.byName[[2]string{kind, name}].(T); !ok {
		o.reportInvalid(field, fmt.Sprintf("refers to %.128q, but the file has no such %s", name, kind))
	}
	return entity, ok
}

// loadRoute reads a route. parent is the service in which it is nested, or nil.
func (c *converter) loadRoute(o *object, parent *service) {
	o.applyDefaults(c.defaults.node("route"))
	r := &route{object: o, service: parent}
	if s, ok := resolveRef[*service](o, "service", false); ok { // false: optional
		r.service = s
	}

	if wanted := o.text("name"); wanted == "" && r.service != nil {
		r.name = c.uniqueName("route", r.service.name)
	} else {
		r.name = c.uniqueNameReported("route", wanted, o.startLine)
	}

	o.label = "route " + r.name
	o.reportUnconvertedFields("route")
	c.registerForReferences("route", r, o, "name")
	c.routes = append(c.routes, r)
}

// loadPlugins reads the plugins that an entity lists, checks their fields, and attaches those that are enabled for
// HTTP. parent is the scope that they get from that entity. What cannot be converted becomes a blocking finding of the
// plugin, which closes its routes.
func (c *converter) loadPlugins(owner *object, parent scope) {
	for _, o := range owner.children("plugins", "plugin") {
		p := c.newPlugin(o, parent)
		if !o.boolean("enabled", true) || !servesHTTP(o.texts("protocols")) {
			continue
		}

		o.reportUnconvertedFields("plugin")
		if kongFields[o.label] != nil { // the plugin's schema is known; its key is the label, "plugin <name>"
			p.config.reportUnconvertedFields(o.label)
			p.blockingFindings = append(p.blockingFindings, p.config.blockingFindings...)
		}

		if owner.label == "consumer group" {
			p.blockingFindings = append(p.blockingFindings, c.report(
				Blocked, o.startLine, "%s applies to a consumer group, which has no equivalent", o.label,
			))
		}
		if o.has("consumer_group") || owner.label == "consumer group" {
			p.name += " for a consumer group" // with this name, it overrides no other plugin
		}
		c.attachPlugin(p)
	}
}

// newPlugin reads the name, configuration and scope of a plugin. parent is the scope that it gets from the entity that
// lists it.
func (c *converter) newPlugin(o *object, parent scope) *plugin {
	p := &plugin{object: o, scope: parent, name: o.text("name")}
	if p.name == "" {
		o.reportInvalid("name", "is required")
	}

	o.label = fmt.Sprintf("plugin %.64s", p.name)
	p.config = o.child("config")
	p.config.label = o.label
	if name := o.text("_config"); name != "" { // a reference to a shared configuration of decK
		if !c.sharedConfigs.has(name) {
			o.reportInvalid("_config", "is not in _plugin_configs")
		}
		p.config.applyDefaults(c.sharedConfigs.node(name))
	}

	p.resolveScope()
	return p
}

// resolveScope sets the route, service and consumer that the plugin's own fields refer to.
func (p *plugin) resolveScope() {
	if r, ok := resolveRef[*route](p.object, "route", false); ok {
		p.route = r
	}
	if s, ok := resolveRef[*service](p.object, "service", false); ok {
		p.service = s
	}
	if u, ok := resolveRef[*consumer](p.object, "consumer", false); ok {
		p.consumer = u
	}
}

// attachPlugin indexes an enabled plugin by its scope. A second plugin with the same name and scope is an error, unless
// neither has a configuration. It is not indexed, and its blocking findings go to the first.
func (c *converter) attachPlugin(p *plugin) {
	// A plugin that runs before the consumer is known cannot be limited to one. Alone, it has no effect. On a route or
	// service, it closes the routes.
	if p.consumer != nil && slices.Contains(pluginsBeforeIdentity, p.name) {
		const problem = "%s cannot be applied to a consumer, also in Kong"
		if p.route == nil && p.service == nil {
			c.report(Omitted, p.startLine, problem, p.label)
			return
		}
		p.name += " for a consumer"
		p.consumer = nil
		p.blockingFindings = append(p.blockingFindings, c.report(Blocked, p.startLine, problem, p.label))
	}

	c.noteAuthentication(p)
	identity := [2]string{"plugin", fmt.Sprintf("%s %p %p %p", p.name, p.route, p.service, p.consumer)}
	// A space in the name comes from a suffix such as " for a consumer", which marks a plugin that cannot be converted.
	// Such plugins may occur several times.
	if twin, ok := c.byName[identity].(*plugin); ok && !strings.Contains(p.name, " ") {
		hasOwnConfig := !isEmpty(p.node("config")) || !isEmpty(twin.node("config"))
		if hasOwnConfig || p.has("_config") || twin.has("_config") {
			c.addError(
				p.startLine, "%s is already configured for the same route, service and consumer at %s", p.label,
				c.formatLine(twin.startLine),
			)
		}
		twin.blockingFindings = append(twin.blockingFindings, p.blockingFindings...)
		return
	}

	c.byName[identity] = p
	c.enabledPlugins = append(c.enabledPlugins, p)
	at := scope{route: p.route, service: p.service}
	c.plugins[at] = append(c.plugins[at], p)
}

// noteAuthentication records how an enabled plugin identifies consumers.
func (c *converter) noteAuthentication(p *plugin) {
	c.identifiesByHeader = c.identifiesByHeader || p.name == "jwt" || p.name == "basic-auth" ||
		(p.name == "key-auth" && p.config.text("anonymous") != "")

	isAuthorization := func(name string) bool { return strings.EqualFold(name, "Authorization") }
	c.readsKeysFromAuthorization = c.readsKeysFromAuthorization ||
		(p.name == "key-auth" && slices.ContainsFunc(p.config.texts("key_names"), isAuthorization))
}

// servesHTTP reports whether a list of protocols is the default or has one that is based on HTTP.
func servesHTTP(protocols []string) bool {
	return len(protocols) == 0 || slices.ContainsFunc(protocols, func(p string) bool {
		return !slices.Contains([]string{"tcp", "tls", "tls_passthrough", "udp"}, p)
	})
}
