package llm

import (
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// maxIDs is the most IDs of one response whose owner is recorded.
const maxIDs = 256

// readIDs collects the IDs in a response or an event with which a later request can load what the provider has stored.
func (c *counts) readIDs(doc gjson.Result) {
	if inner := first(doc, "response", "interaction", "message", "delta"); inner.IsObject() {
		doc = inner
	}
	if kind := doc.Get("object").Str; kind == "response" || kind == "response.compaction" || kind == "interaction" {
		c.addIDs(doc, "id", "conversation.id")
	}
	c.addIDs(doc, "container.id", "item.id", "item.container_id", "output.#.id", "output.#.container_id")
}

func (c *counts) addIDs(doc gjson.Result, paths ...string) {
	for _, path := range paths {
		for _, id := range doc.Get(path).Array() {
			if id.Str != "" && len(c.ids) < maxIDs && !slices.Contains(c.ids, id.Str) {
				c.ids = append(c.ids, strings.Clone(id.Str))
			}
		}
	}
}

// ownerOf identifies the user of a request as rate limits do. It is "" for an anonymous client.
func ownerOf(r *http.Request) string {
	if realm := request.StateOf(r).Realm; realm != nil {
		return *realm + " " + policy.User(r)
	}
	return policy.User(r)
}

// checkReferences rejects a request body, or a value in it, that has the ID of another user's stored data.
func (x *exchange) checkReferences(value gjson.Result, user string, depth int) (err error) {
	const deepest = 3 // the container of a tool
	value.ForEach(func(key, member gjson.Result) bool {
		switch strings.ToLower(strings.ToUpper(key.Str)) {
		case "previous_response_id", "previous_interaction_id", "conversation", "container", "container_id", "id":
			if member.Str != "" && x.env.Limiter.OwnedByOther(x.state.Namespace, member.Str, user) {
				err = policy.Reject(http.StatusForbidden, "%s %.200q belongs to another client of this gateway. Access to it needs the option allow_stored.", key.Str, member.Str)
			}
			fallthrough
		case "input", "tools", "environment", "": // an element of an array has no name
			if member.Type == gjson.JSON && depth < deepest {
				err = x.checkReferences(member, user, depth+1)
			}
		}
		return err == nil
	})
	return err
}
