package kong

import (
	"cmp"
	"encoding/hex"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/text"
)

type consumer struct {
	*object
	name   string
	groups []string // as tags
	// credentials has the entries of each of the credentialLists.
	credentials map[string][]*object
}

const (
	aclList   = "acls"
	keyList   = "keyauth_credentials"
	jwtList   = "jwt_secrets"
	basicList = "basicauth_credentials"
)

// credentialLists can be in a consumer or at the top level. Only plugins that block their routes use the last three.
var credentialLists = []string{aclList, keyList, jwtList, basicList, "hmacauth_credentials", "oauth2_credentials", "mtls_auth_credentials"}

func (c *converter) loadConsumers(file *object) {
	c.owners = map[string][]*consumer{}
	for _, o := range file.children("consumers", "consumer") {
		wanted := cmp.Or(o.text("username"), o.text("custom_id"))
		if wanted == "" {
			o.invalid("username", "or custom_id is required")
		}
		u := &consumer{object: o, name: c.rename("consumer", wanted, o.start), credentials: map[string][]*object{}}
		o.what = "consumer " + u.name
		o.ignore("custom_id", "groups", "type", "username_lower")
		c.register("consumer", u, o, "username")
		for _, list := range credentialLists {
			u.credentials[list] = o.children(list, o.what+": "+list)
		}
		c.consumers = append(c.consumers, u)
	}
	for _, list := range credentialLists {
		for _, o := range file.children(list, list) {
			if u, ok := refer[*consumer](o, "consumer", true); ok {
				o.what = u.what + ": " + list
				u.credentials[list] = append(u.credentials[list], o)
			}
		}
		c.owners[list] = slices.DeleteFunc(slices.Clone(c.consumers), func(u *consumer) bool { return u.credentials[list] == nil })
	}
}

// convertConsumers converts consumers with their groups and API keys. Kong's own tags are left out, because a tag
// grants access here.
func (c *converter) convertConsumers() {
	keyLines := map[string]int{}
	for _, u := range c.consumers {
		for _, o := range u.credentials[aclList] {
			o.ignore("consumer")
			if o.text("group") == "" {
				o.invalid("group", "is required")
			}
			u.groups = append(u.groups, tagOf(o.text("group")))
			o.finish()
		}
		c.add(u.start, &resource.Consumer{Name: u.name, Namespace: c.Namespace, Tags: slices.Clone(u.groups)})
		for _, o := range u.credentials[keyList] {
			c.convertKey(u, o, keyLines)
		}
	}
}

func (c *converter) convertKey(u *consumer, o *object, keyLines map[string]int) {
	key := o.credential("key")
	name := c.name("key", u.name) // also for a key that is left out, so that the others keep their names
	o.ignore("consumer")
	expires := o.integer("ttl", 0) > 0
	o.finish()
	sum := resource.HashKey(key.text)
	hash := hex.EncodeToString(sum[:])
	switch {
	case key.unset != "":
		c.report(Differs, o.start, "a key of consumer %s is left out, because the environment variable %s is not set", u.name, key.unset)
	case key.text == "":
		c.report(Differs, o.start, "a key of consumer %s is left out, because it is empty", u.name)
	case expires:
		c.report(Omitted, o.line("ttl"), "a key of consumer %s has a ttl; create it with expiresAt", u.name)
	case keyLines[hash] > 0:
		c.fail(o.start, "%s: the same key is at line %d", o.what, keyLines[hash])
	default:
		keyLines[hash] = o.start
		k := &resource.APIKey{Name: name, Namespace: c.Namespace, Consumer: u.name, Hash: hash}
		c.add(o.start, k)
		if _, err := resource.HashValue(key.text); err == nil {
			c.sources[k.Key()] = key.variable
		} else if len(key.text) < 16 {
			c.report(Differs, o.start, "key %s works, but has fewer than 16 characters and could be guessed; replace it", name)
		}
	}
}

// tagOf percent-encodes what a tag cannot contain, so that different groups stay different.
func tagOf(group string) string {
	return text.PercentEncode(group, ",%*{}")
}
