package kong

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

type consumer struct {
	*object
	name   string
	sent   string   // its value of identityHeader after authentication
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

// credentialLists can be in a consumer or at the top level.
var credentialLists = []string{aclList, keyList, jwtList, basicList}

func (c *converter) loadConsumers(file *object) {
	c.owners = map[string][]*consumer{}
	c.Usernames = map[string]string{}
	for _, o := range file.children("consumers", "consumer") {
		wanted := cmp.Or(o.text("username"), o.text("custom_id"))
		if wanted == "" {
			o.invalid("username", "or custom_id is required")
		}
		u := &consumer{object: o, name: c.consumerName(o, wanted), credentials: map[string][]*object{}}
		o.what = "consumer " + u.name
		u.sent = u.name
		c.Usernames[u.name] = wanted
		o.account("consumer")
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
	}
	for _, u := range c.consumers {
		u.accountCredentials()
	}
	for _, list := range credentialLists {
		c.owners[list] = slices.DeleteFunc(slices.Clone(c.consumers), func(u *consumer) bool {
			return u.credentials[list] == nil
		})
	}
}

// accountCredentials leaves out all credentials of a consumer with a field that may restrict it.
func (u *consumer) accountCredentials() {
	for _, list := range credentialLists {
		for _, o := range u.credentials[list] {
			o.account(list)
			u.blocks = append(u.blocks, o.blocks...)
		}
	}
	if u.blocks != nil {
		u.c.report(Omitted, u.start, "the credentials of %s are left out, because of an unknown field", u.what)
		u.credentials = map[string][]*object{aclList: u.credentials[aclList]}
	}
}

// convertConsumers converts consumers with their groups and API keys. Kong's own tags are left out, because a tag
// grants access here.
func (c *converter) convertConsumers() {
	keyLines := map[string]int{}
	for _, u := range c.consumers {
		for _, o := range u.credentials[aclList] {
			if o.text("group") == "" {
				o.invalid("group", "is required")
			}
			u.groups = append(u.groups, tagOf(o.text("group")))
			c.groupsDiffer = c.groupsDiffer || len(u.groups) > 1 || u.groups[0] != o.text("group")
		}
		c.add(u.start, &resource.Consumer{Name: u.name, Namespace: c.Namespace, Tags: slices.Clone(u.groups)})
		for _, o := range u.credentials[keyList] {
			c.rejectReference(o.line("key"), o.what+": key", o.credential("key"))
			c.convertKey(u, o, o.credential("key"), keyLines)
		}
	}
	for _, u := range c.owners[keyList] {
		for _, o := range u.credentials[keyList] {
			// Kong compares all of Authorization with a key, and key-auth only the token.
			switch scheme, token, _ := strings.Cut(o.credential("key").text, " "); {
			case !c.bearerKeys || !strings.EqualFold(scheme, "Bearer") || keyLines[scheme+" "+token] == 0:
			case keyLines[strings.TrimSpace(token)] == 0:
				c.convertKey(u, o, expanded{text: strings.TrimSpace(token)}, keyLines)
			case !slices.ContainsFunc(u.credentials[keyList], func(own *object) bool {
				return own.credential("key").text == token
			}):
				c.report(
					Omitted, o.start,
					"a key of consumer %s counts as the one at %s, from which it differs only by Bearer", u.name,
					c.where(keyLines[strings.TrimSpace(token)]),
				)
			}
		}
	}
}

func (c *converter) convertKey(u *consumer, o *object, key expanded, keyLines map[string]int) {
	switch {
	case o.omitted != nil:
	case key.unset != "" && c.Project: // leaving the key out would delete it
		c.fail(
			o.line("key"), "the environment variable %s is not set; export it, or write ${%[1]s:-} for an optional key",
			key.unset,
		)
	case key.unset != "":
		c.UnsetKeys[u.name] = key.unset
		c.report(
			Omitted, o.start, "a key of consumer %s is left out, because the environment variable %s is not set",
			u.name, key.unset,
		)
	case key.text == "":
		c.report(Omitted, o.start, "a key of consumer %s is left out, because it is empty", u.name)
	case keyLines[key.text] > 0:
		c.fail(o.start, "%s: the same key is at %s", o.what, c.where(keyLines[key.text]))
	default:
		keyLines[key.text] = o.start
		hash, err := resource.HashValue(key.text)
		k := &resource.APIKey{Name: c.keyName(u, key, hash), Namespace: c.Namespace, Consumer: u.name, Hash: hash}
		c.add(o.start, k)
		if err == nil {
			c.sources[k.Key()] = key.variable
		} else if len(key.text) < 16 && !resource.Unexpanded(key.text) {
			c.report(
				Differs, o.start,
				"a key of consumer %s works, but has fewer than 16 characters and could be guessed; replace it", u.name,
			)
		}
		if resource.Unexpanded(key.text) {
			c.report(
				Differs, o.start,
				"a key of consumer %s works, but looks like an unexpanded variable and could be guessed; replace it",
				u.name,
			)
		}
	}
}

// tagOf percent-encodes what a tag cannot contain, so that different groups stay different.
func tagOf(group string) string {
	return text.PercentEncode(group, ",%*{}")
}
