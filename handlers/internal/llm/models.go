package llm

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// modelMention is a string in a request body that names a model.
type modelMention struct {
	name       string
	start, end int // the offsets of the JSON string in the body
}

// Bounds of the search for mentions.
const (
	maxMentions = 100
	maxDepth    = 12
)

// clientDataMembers lists the members that hold the client's data or schemas, in which a name selects nothing.
var clientDataMembers = []string{
	"prompt", "system", "contents", "documents", "metadata", "client_metadata", "headers", "function", "functions",
	"input_schema", "output_schema", "input_examples", "schema", "json_schema", "guided_json", "format", "properties",
	"$defs",
}

// collectMentions appends the model names in a value to c.modelMentions, in their order. They are the strings of all
// members whose names end in model or models. isModelMember says whether the value belongs to such a member. It reports
// whether the search was complete, and did not stop at one of its bounds.
func (c *call) collectMentions(value gjson.Result, isModelMember bool, depth int) (complete bool) {
	if isModelMember && value.Type == gjson.String {
		c.modelMentions = append(c.modelMentions, modelMention{
			name: strings.Clone(value.Str), start: value.Index, end: value.Index + len(value.Raw),
		})
	}

	complete = depth <= maxDepth && len(c.modelMentions) <= maxMentions
	if !complete || value.Type != gjson.JSON {
		return complete
	}

	inFunction := depth > 0 && isFunction(value)
	value.ForEach(func(key, member gjson.Result) bool {
		// Converting to upper case first also folds letters such as ſ, which some JSON decoders read as s.
		name := strings.ToLower(strings.ToUpper(key.Str))
		switch {
		case value.IsArray():
			complete = c.collectMentions(member, isModelMember, depth+1)
		case slices.Contains(clientDataMembers, name), inFunction && name == "parameters":
			// The client's own data is not searched.
		case name == "messages", name == "input":
			complete = c.collectToolMentions(member, depth+1)
		default:
			namesModel := strings.HasSuffix(strings.TrimSuffix(name, "s"), "model")
			complete = c.collectMentions(member, namesModel, depth+1)
		}
		return complete
	})
	return complete
}

// collectToolMentions is like [call.collectMentions] for the items of a conversation. They are the client's data, so
// only their "tools" members are searched.
func (c *call) collectToolMentions(items gjson.Result, depth int) (complete bool) {
	const isModelMember = false
	complete = true
	items.ForEach(func(_, item gjson.Result) bool {
		item.ForEach(func(key, member gjson.Result) bool {
			if strings.EqualFold(key.Str, "tools") {
				complete = c.collectMentions(member, isModelMember, depth)
			}
			return complete
		})
		return complete
	})
	return complete
}

// isFunction reports whether a value defines a function of the client, whose parameters are a schema.
func isFunction(value gjson.Result) bool {
	kind, err := uniqueMembers(value, "type")
	return err == nil && kind[0].Str == "function"
}

// eligibleEntries returns the entries of the "models" option that can serve a call. An entry is a service and its name
// for a model. It is eligible if it is listed for the call's model, its service has all models that the request
// mentions, and its price allows the requested service tier. routeService is the service of entries that name none.
// Without the option, there is one entry for the call's own model.
func (l *LLM) eligibleEntries(c *call, routeService string) (eligible []Entry, _ error) {
	if l.Models == nil {
		return []Entry{{Model: c.model}}, nil
	}

	switch {
	case c.isForm:
		return nil, badRequest(
			"This gateway cannot restrict the model of an upload. It needs an llm step without models.",
		)
	case c.model == "":
		return nil, modelRequiredError()
	case c.otherModelSelector != "":
		return nil, badRequest(
			"This gateway selects the model by the member model only. Remove %s.", c.otherModelSelector,
		)
	}

	for _, m := range c.modelMentions {
		if l.Models[m.name] == nil {
			return nil, l.unknownModelError(m.name)
		}
	}

	for _, entry := range l.Models[c.model] {
		lacksModel := func(m modelMention) bool { return l.resolveModel(m.name, entry, routeService) == "" }
		if !slices.ContainsFunc(c.modelMentions, lacksModel) {
			eligible = append(eligible, entry)
		}
	}
	if eligible == nil {
		return nil, badRequest(
			"The models of this request belong to different providers. Use models of the same provider as %q.", c.model,
		)
	}

	return l.entriesAllowingTier(c, eligible)
}

// resolveModel returns the name that the service of the selected entry has for a model, or "" if that service does not
// serve the model.
func (l *LLM) resolveModel(name string, selected Entry, routeService string) string {
	if l.Models == nil {
		return name
	}
	for _, entry := range l.Models[name] {
		if cmp.Or(entry.Service, routeService) == cmp.Or(selected.Service, routeService) {
			return entry.Model
		}
	}
	return ""
}

func (l *LLM) unknownModelError(name string) error {
	return policy.Reject(
		http.StatusNotFound, "The model %.200q is not available. Use one of: %s.", name, l.modelNamesForErrors,
	)
}

// serveModels responds with the list of l.Models, which must not be empty, or with the model that the path names. It
// uses the format of the client's API.
func (l *LLM) serveModels(w http.ResponseWriter, r *http.Request) error {
	type object = map[string]any
	describe := func(name string) object {
		if isAnthropic(r) {
			return object{"id": name, "type": "model", "display_name": name, "created_at": "1970-01-01T00:00:00Z"}
		}
		return object{"id": name, "object": "model", "created": 0, "owned_by": "system"}
	}

	var body object
	_, requested, hasModelSuffix := strings.Cut(r.URL.Path, "/models/")
	wantsList := !hasModelSuffix || lastPathSegment(r) == "models"
	if wantsList {
		var data []object
		for _, name := range slices.Sorted(maps.Keys(l.Models)) {
			data = append(data, describe(name))
		}
		body = object{
			"object":   "list",
			"data":     data,
			"has_more": false,
			"first_id": data[0]["id"],
			"last_id":  data[len(data)-1]["id"],
		}
	} else {
		if l.Models[requested] == nil {
			return l.unknownModelError(requested)
		}
		body = describe(requested)
	}

	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	return json.NewEncoder(w).Encode(body)
}
