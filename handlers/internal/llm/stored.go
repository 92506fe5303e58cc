package llm

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
)

const (
	// maxIDs is how many item IDs of one response get a recorded owner. The same limit applies to its other IDs.
	maxIDs = 1024

	// minItemIDLength is the length from which the ID of an item is taken to be unique. Some clients and servers use
	// short sequence numbers.
	minItemIDLength = 16
)

// storedRefs has the IDs in a response with which a later request can load what the provider has stored.
type storedRefs struct {
	ids       []string // IDs of the response, its conversation and its containers
	items     []string // IDs of its output items
	stateless bool     // whether the response says that its items are not stored, so that clients send them whole
}

// read collects the IDs in a response or an event.
func (s *storedRefs) read(doc gjson.Result) {
	if inner := firstOf(doc, "response", "interaction", "message", "delta"); inner.IsObject() {
		doc = inner
	}

	if kind := doc.Get("object").Str; kind == "response" || kind == "response.compaction" || kind == "interaction" {
		s.ids = appendID(s.ids, doc.Get("id").Str)
		s.ids = appendID(s.ids, doc.Get("conversation.id").Str)
		s.stateless = doc.Get("store").Type == gjson.False
	}

	s.ids = appendID(s.ids, doc.Get("container.id").Str)
	s.collectItemIDs(firstOf(doc, "item", "output"))
}

// collectItemIDs collects the IDs in an output item, or in a list of them.
func (s *storedRefs) collectItemIDs(items gjson.Result) {
	for _, item := range items.Array() {
		if id := item.Get("id").Str; len(id) >= minItemIDLength {
			s.items = appendID(s.items, id)
		}
		s.ids = appendID(s.ids, firstOf(item, "container_id", "environment.container_id").Str)
	}
}

// all returns the IDs whose owner must be recorded.
func (s *storedRefs) all() []string {
	if s.stateless {
		return s.ids
	}
	return slices.Concat(s.items, s.ids)
}

func appendID(ids []string, id string) []string {
	if id == "" || len(ids) == maxIDs || slices.Contains(ids, id) {
		return ids
	}
	return append(ids, strings.Clone(id))
}

// owner identifies the user of stored data. IDs are recorded under name. otherName is the user's name in formats up to
// 5, under which IDs may have been recorded too. Both are "" for an anonymous client.
type owner struct{ name, otherName string }

// objectOwnerOf returns the request's user as an owner of the objects that a provider stores.
func (l *LLM) objectOwnerOf(r *http.Request) owner {
	id := request.IdentityOf(r)
	if id.Subject == "" {
		return owner{}
	}
	return owner{name: id.Key().String(), otherName: id.LegacyOwnerName()}
}

func storedDataForbidden() error {
	return policy.Reject(http.StatusForbidden,
		"Stored completions, responses and models are shared by all clients of this gateway. "+
			"You can read and delete your own responses; other access needs its option allow_stored.")
}

// rejectSharedData rejects a request for the provider's files, batches and the like. It checks the paths at which the
// upstream would get it, if they are known, because a route's own prefix may well be /agents or /batch.
func (l *LLM) rejectSharedData(r *http.Request) error {
	if l.allowsForeignStored() {
		return nil
	}
	paths := upstreamPaths(r)
	if len(paths) == 0 {
		paths = []string{r.URL.Path}
	}

	isShared := func(path string) bool { return llmapi.IsSharedData(r.Method, path) }
	if !slices.ContainsFunc(paths, isShared) {
		return nil
	}
	return policy.Reject(http.StatusForbidden,
		"Files, batches and other data at the provider are shared by all clients of this gateway. "+
			"Reading or deleting them needs its option allow_stored, and creating them needs a route without llm.")
}

// storedResponsePath matches the path of a stored response, with its prefix and its ID.
var storedResponsePath = regexp.MustCompile(`^(.*)/(?:responses|interactions)/([^/]+)(?:/input_items)?$`)

// requestedStoredIDs returns the IDs of the stored responses that a request reads or deletes, which its user must own.
// It returns an error for any other access to data that the provider stores. It checks both the request's own path and
// the paths at which the upstream would get it.
func (l *LLM) requestedStoredIDs(r *http.Request, kind llmapi.Kind) (ids []string, _ error) {
	if kind != llmapi.AccessesStored || l.allowsForeignStored() {
		return nil, nil
	}
	if r.Method != http.MethodGet && r.Method != http.MethodDelete {
		return nil, storedDataForbidden()
	}

	for _, path := range append(upstreamPaths(r), r.URL.Path) {
		if llmapi.KindOf(r.Method, path) != llmapi.AccessesStored {
			continue
		}
		match := storedResponsePath.FindStringSubmatch(path)
		if match == nil {
			return nil, storedDataForbidden()
		}

		// Only a plain path of one response is allowed: its prefix must not name stored data itself.
		prefix, responseID := match[1], match[2]
		if llmapi.KindOf(r.Method, prefix) == llmapi.AccessesStored {
			return nil, storedDataForbidden()
		}
		ids = append(ids, responseID)
	}
	return ids, nil
}

// requireOwnership rejects a request unless its user is the recorded owner of all IDs. The limiter keeps these records
// and shares them between nodes. An unknown ID is polled for a moment, because another node may just have served it.
func (l *LLM) requireOwnership(r *http.Request, ids []string) error {
	namespace := request.StateOf(r).Namespace
	user := l.objectOwnerOf(r)
	deadline := time.Now().Add(time.Second)
	for _, id := range ids {
		for !l.env.Limiter.Owns(namespace, id, user.name) && !l.env.Limiter.Owns(namespace, id, user.otherName) {
			if user.name == "" || time.Now().After(deadline) {
				return storedDataForbidden()
			}
			select {
			case <-time.After(50 * time.Millisecond):
			case <-r.Context().Done():
				return storedDataForbidden()
			}
		}
	}
	return nil
}

// rejectForeignID returns an error if id is that of another user's stored data. name says where the request has it.
func (l *LLM) rejectForeignID(namespace, name, id string, user owner) error {
	if id == "" || !l.env.Limiter.OwnedByOther(namespace, id, user.name) ||
		l.env.Limiter.Owns(namespace, id, user.otherName) {
		return nil
	}
	return policy.Reject(
		http.StatusForbidden,
		"%s %.200q belongs to another client of this gateway. Access to it needs the option allow_stored.", name, id,
	)
}

// rejectForeignPath rejects a request for another user's conversation or container. Only unknown endpoints have those.
func (l *LLM) rejectForeignPath(r *http.Request, kind llmapi.Kind) error {
	if kind != llmapi.Other || l.allowsForeignStored() {
		return nil
	}
	namespace := request.StateOf(r).Namespace
	user := l.objectOwnerOf(r)

	for segment := range strings.SplitSeq(r.URL.Path, "/") {
		if err := l.rejectForeignID(namespace, "The ID", segment, user); err != nil {
			return err
		}
	}
	return nil
}

// rejectForeignReferences rejects a request body, or a value in it, that has the ID of another user's stored data.
// depth is how deeply value is nested in the body.
func (x *exchange) rejectForeignReferences(value gjson.Result, user owner, depth int) (err error) {
	const maxReferenceDepth = 3 // deep enough for the container of a tool
	value.ForEach(func(key, member gjson.Result) bool {
		// Converting to upper case first also folds characters such as "ſ", which some JSON decoders treat as "s".
		switch strings.ToLower(strings.ToUpper(key.Str)) {
		case "previous_response_id", "previous_interaction_id", "conversation", "container", "container_id", "id":
			err = x.rejectForeignID(x.state.Namespace, key.Str, member.Str, user)
			fallthrough // instead of a string, the value may be an object with further IDs
		case "input", "tools", "environment", "": // an element of an array has no name
			if member.Type == gjson.JSON && depth < maxReferenceDepth {
				err = x.rejectForeignReferences(member, user, depth+1)
			}
		}
		return err == nil
	})
	return err
}
