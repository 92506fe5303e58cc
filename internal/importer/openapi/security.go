package openapi

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// authenticationSteps returns the steps for the security requirements of an operation. credentialFields has the fields
// that these steps remove from requests, such as "headers.X-API-Key".
//
// It fails closed: a requirement that no policy can express admits nobody. If no requirement is left, the route
// responds with 501. It is not omitted, because a wider route could then take its requests.
func (r *reader) authenticationSteps(
	place string,
	op *openapi3.Operation,
) (steps []object, credentialFields map[string]bool) {
	alternatives, optional := r.alternativesOf(*cmp.Or(op.Security, &r.doc.Security))

	var singleSchemes []object // the distinct alternatives that have only one scheme
	for _, combination := range alternatives {
		isSame := func(step object) bool { return string(encode(step)) == string(encode(combination[0])) }
		if len(combination) == 1 && !slices.ContainsFunc(singleSchemes, isSame) {
			singleSchemes = append(singleSchemes, combination[0])
		}
		if len(combination) > 1 && (len(alternatives) > 1 || optional) {
			r.warn(
				lint.OpenAPISecurity,
				place,
				"has alternative security requirements, of which some combine schemes; the route accepts only single schemes, or else the first combination",
			)
		}
	}

	enforced := singleSchemes // the steps that check credentials, also those inside auth
	switch {
	case optional && singleSchemes != nil:
		steps = []object{{"auth": object{"any": singleSchemes, "optional": true}}}
	case optional: // no step is needed
	case len(singleSchemes) > 1:
		steps = []object{{"auth": object{"any": singleSchemes}}}
	case singleSchemes != nil:
		steps = singleSchemes
	case alternatives != nil: // only combinations are left, so enforce the first
		steps = alternatives[0]
		enforced = alternatives[0]
	default:
		r.warnNotImported(
			place, "responds 501: no policy can enforce its security requirements; replace the first step of its route",
		)
		steps = []object{{"caddy": closedBySchemeDirective}}
	}

	return steps, keyFieldsOf(enforced)
}

// alternativesOf converts each requirement, which is an alternative and may combine several schemes, to steps. It drops
// those with a scheme that has no step. optional is true if the requirements admit everyone.
func (r *reader) alternativesOf(requirements openapi3.SecurityRequirements) (alternatives [][]object, optional bool) {
	optional = len(requirements) == 0
	for _, requirement := range requirements {
		if len(requirement) == 0 {
			optional = true
			continue
		}

		var combination []object
		for _, name := range slices.Sorted(maps.Keys(requirement)) {
			combination = append(combination, r.stepForScheme(name, requirement[name]))
		}
		if !slices.ContainsFunc(combination, func(step object) bool { return step == nil }) {
			alternatives = append(alternatives, combination)
		}
	}
	return alternatives, optional
}

// keyFieldsOf returns the fields from which the key-auth steps among steps read a key, such as "headers.X-API-Key".
// key-auth removes the key from a request, so validate must not require these fields.
func keyFieldsOf(steps []object) map[string]bool {
	requestPartByOption := map[string]string{"key_header": "headers", "key_query": "query", "key_cookie": "cookies"}
	fields := map[string]bool{}
	for _, step := range steps {
		options, _ := step["key-auth"].(object)
		for option, requestPart := range requestPartByOption {
			if name, ok := options[option].(string); ok {
				fields[requestPart+"."+name] = true
				fields[requestPart+"."+strings.ToLower(name)] = true
			}
		}
	}
	return fields
}

// stepForScheme returns the step for a security scheme: key-auth for an API key or an opaque bearer token, and jwt for
// other tokens. If no policy fits, it adds a warning or an error, and returns nil.
func (r *reader) stepForScheme(name string, scopes []string) object {
	place := "components.securitySchemes." + name
	if r.isSwagger {
		place = "securityDefinitions." + name
	}

	ref := r.doc.Components.SecuritySchemes[name]
	if ref == nil {
		r.addError(place, "is required by an operation, but not defined")
		return nil
	}

	scheme := ref.Value
	bearer := scheme.Type == "http" && strings.EqualFold(scheme.Scheme, "bearer")
	switch {
	case scheme.Type == "apiKey" && scheme.Name != "" &&
		slices.Contains([]string{"header", "query", "cookie"}, scheme.In):
		return r.keyAuthStep(place, "key_"+scheme.In, scheme.Name, scopes)
	case bearer && r.options.Issuer == "" && !strings.Contains(strings.ToUpper(scheme.BearerFormat), "JWT"):
		return r.keyAuthStep(place, "key_header", "Authorization", scopes)
	case !bearer && scheme.Type != "oauth2" && scheme.Type != "openIdConnect":
		r.warn(lint.OpenAPISecurity, place, "is not imported: only API keys and bearer tokens have a policy")
		return nil
	}
	return r.jwtStep(place, scheme, scopes)
}

// jwtStep returns a jwt step for a scheme that requires the given scopes. If the issuer or the audience is unknown, it
// adds an error and returns nil.
func (r *reader) jwtStep(place string, scheme *openapi3.SecurityScheme, scopes []string) object {
	options := object{"issuer": r.options.Issuer}
	if r.options.Issuer == "" {
		issuer, ok := strings.CutSuffix(scheme.OpenIdConnectUrl, "/.well-known/openid-configuration")
		options["issuer"] = issuer
		if !ok || !strings.Contains(issuer, "://") {
			r.addError(place, "does not name the issuer of its tokens; pass --issuer and --audience")
			return nil
		}
	}

	if r.options.Audience == "" {
		r.addError(place, "does not name the audience of its tokens; pass --audience with their claim aud")
		return nil
	}

	options["audience"] = r.options.Audience
	if len(scopes) > 0 {
		options["claims"] = object{"scope": strings.Join(scopes, " ")}
	}
	return object{"jwt": options}
}

// keyAuthStep returns a key-auth step whose option, such as key_header, has the value name. A role becomes a tag of the
// consumer. With several roles, it warns and returns nil.
func (r *reader) keyAuthStep(place, option, name string, roles []string) object {
	options := object{option: name}
	if len(roles) > 1 {
		r.warn(
			lint.OpenAPISecurity,
			place,
			"is not imported where it lists several roles: key-auth can require only one tag",
		)
		return nil
	}
	if len(roles) == 1 {
		options["tags"] = roles
	}
	return object{"key-auth": options}
}
