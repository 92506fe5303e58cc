package kong

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// consumer is a Kong consumer.
type consumer struct {
	*object
	name                string
	identityHeaderValue string   // its value of identityHeader after authentication
	groups              []string // as tags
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

// loadConsumers reads the consumers and their credentials, whether those are nested or at the top level.
func (c *converter) loadConsumers(file *object) {
	c.consumersByList = map[string][]*consumer{}
	c.Usernames = map[string]string{}
	c.Adopted = map[string]string{}
	for _, o := range file.children("consumers", "consumer") {
		c.consumers = append(c.consumers, c.loadConsumer(o))
	}
	loadTopLevelCredentials(file)

	for _, cons := range c.consumers {
		cons.checkCredentialFields()
	}
	for _, list := range credentialLists {
		c.consumersByList[list] = slices.DeleteFunc(slices.Clone(c.consumers), func(cons *consumer) bool {
			return cons.credentials[list] == nil
		})
	}
}

// loadConsumer reads one consumer with its nested credentials, and registers it, so that others can refer to it.
func (c *converter) loadConsumer(o *object) *consumer {
	kongName := cmp.Or(o.text("username"), o.text("custom_id"))
	if kongName == "" {
		o.reportInvalid("username", "or custom_id is required")
	}

	cons := &consumer{object: o, name: c.consumerName(o, kongName), credentials: map[string][]*object{}}
	o.label = "consumer " + cons.name
	cons.identityHeaderValue = cons.name
	c.Usernames[cons.name] = kongName

	o.reportUnconvertedFields("consumer")
	c.registerForReferences("consumer", cons, o, "username")
	for _, list := range credentialLists {
		cons.credentials[list] = o.children(list, o.label+": "+list)
	}
	return cons
}

// loadTopLevelCredentials adds the credentials at the top level of file to the consumers that they refer to.
func loadTopLevelCredentials(file *object) {
	for _, list := range credentialLists {
		for _, o := range file.children(list, list) {
			const required = true
			if cons, ok := resolveRef[*consumer](o, "consumer", required); ok {
				o.label = cons.label + ": " + list
				cons.credentials[list] = append(cons.credentials[list], o)
			}
		}
	}
}

// checkCredentialFields leaves out all credentials of a consumer if one has a field that may restrict it.
func (cons *consumer) checkCredentialFields() {
	for _, list := range credentialLists {
		for _, o := range cons.credentials[list] {
			o.reportUnconvertedFields(list)
			cons.blockingFindings = append(cons.blockingFindings, o.blockingFindings...)
		}
	}

	if cons.blockingFindings != nil {
		cons.converter.report(
			Omitted, cons.startLine, "the credentials of %s are left out, because of an unknown field", cons.label,
		)
		cons.credentials = map[string][]*object{aclList: cons.credentials[aclList]}
	}
}

// convertConsumers converts consumers with their API keys, and their groups to tags. Kong's own tags are left out,
// because in DGate a tag grants access.
func (c *converter) convertConsumers() {
	keyLines := map[string]int{} // the line of each key that has been added, by its value
	for _, cons := range c.consumers {
		for _, o := range cons.credentials[aclList] {
			if o.text("group") == "" {
				o.reportInvalid("group", "is required")
			}
			cons.groups = append(cons.groups, tagOf(o.text("group")))
			c.tagsDifferFromGroups = c.tagsDifferFromGroups || len(cons.groups) > 1 || cons.groups[0] != o.text("group")
		}

		c.addResource(
			cons.startLine,
			&resource.Consumer{Name: cons.name, Namespace: c.Namespace, Tags: slices.Clone(cons.groups)},
		)
		for _, o := range cons.credentials[keyList] {
			c.rejectUnexpandedReference(o.line("key"), o.label+": key", o.credential("key"))
			c.convertKey(cons, o, o.credential("key"), keyLines)
		}
	}

	c.addBearerTokens(keyLines)
}

// addBearerTokens adds an API key for TOKEN alone for each key of the form "Bearer TOKEN", if keys are read from the
// header Authorization. If that key exists and belongs to another consumer, it reports the clash. keyLines is as in
// [converter.convertKey].
func (c *converter) addBearerTokens(keyLines map[string]int) {
	for _, cons := range c.consumersByList[keyList] {
		for _, o := range cons.credentials[keyList] {
			// Kong compares all of Authorization with a key, and key-auth only the token.
			scheme, token, _ := strings.Cut(o.credential("key").text, " ")
			isAddedBearerKey := strings.EqualFold(scheme, "Bearer") && keyLines[scheme+" "+token] != 0
			if !c.readsKeysFromAuthorization || !isAddedBearerKey {
				continue
			}

			bareToken := strings.TrimSpace(token)
			isToken := func(own *object) bool { return own.credential("key").text == token }
			switch {
			case keyLines[bareToken] == 0:
				c.convertKey(cons, o, expanded{text: bareToken}, keyLines)
			case !slices.ContainsFunc(cons.credentials[keyList], isToken):
				c.report(
					Omitted, o.startLine,
					"a key of consumer %s counts as the one at %s, from which it differs only by Bearer",
					cons.name, c.formatLine(keyLines[bareToken]),
				)
			}
		}
	}
}

// convertKey adds an API key for a consumer, or reports why it is left out. keyLines has the line of each key that has
// been added, by its value.
func (c *converter) convertKey(cons *consumer, o *object, key expanded, keyLines map[string]int) {
	switch {
	case o.omittedFields != nil: // a field without an equivalent, which has been reported
	case key.unsetVariable != "" && c.ForProject: // leaving the key out would delete it
		c.addError(
			o.line("key"), "the environment variable %s is not set; export it, or write ${%[1]s:-} for an optional key",
			key.unsetVariable,
		)
	case key.unsetVariable != "":
		c.report(
			Omitted, o.startLine, "a key of consumer %s is left out, because the environment variable %s is not set",
			cons.name, key.unsetVariable,
		)
	case key.text == "":
		c.report(Omitted, o.startLine, "a key of consumer %s is left out, because it is empty", cons.name)
	case keyLines[key.text] > 0:
		c.addError(o.startLine, "%s: the same key is at %s", o.label, c.formatLine(keyLines[key.text]))
	default:
		keyLines[key.text] = o.startLine
		c.addKey(cons, o.startLine, key)
	}
}

// addKey adds an API key, which is at the given line, and reports it if it could be guessed.
func (c *converter) addKey(cons *consumer, line int, key expanded) {
	// HashValue also returns a hash for a key that it considers unsafe, together with an error.
	hash, err := resource.HashValue(key.text)
	k := &resource.APIKey{Name: c.keyName(cons, key, hash), Namespace: c.Namespace, Consumer: cons.name, Hash: hash}
	c.addResource(line, k)
	if err == nil {
		c.sourceVariables[k.Key()] = key.variable
	}

	switch {
	case resource.IsUnexpandedReference(key.text):
		c.report(
			Differs, line,
			"a key of consumer %s gets 401, because it looks like an unexpanded variable; replace it",
			cons.name,
		)
	case err != nil && len(key.text) < 16:
		c.report(
			Differs, line,
			"a key of consumer %s works, but has fewer than 16 characters and could be guessed; replace it",
			cons.name,
		)
	}
}

// tagOf percent-encodes what a tag cannot contain, so that different groups stay different.
func tagOf(group string) string {
	return text.PercentEncode(group, ",%*{}")
}
