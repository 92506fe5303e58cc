package openapi

import (
	"strings"
	"testing"
)

func TestSecurity(t *testing.T) {
	const head = `{openapi: 3.1.0, security: [{key: []}], components: {securitySchemes: {key: {type: apiKey, in: header, name: X-Key}, basic: {type: http, scheme: basic},
  bearer: {type: http, scheme: Bearer}, oauth: {type: oauth2}, oidc: {type: openIdConnect, openIdConnectUrl: "https://id.test/.well-known/openid-configuration"}}}, paths: {/a: {get: `
	const key, jwt = `{key-auth: {key_header: X-Key}}`, `{jwt: {issuer: "https://id.test", audience: shop}}`
	options := withFiles(t, nil)
	checkUse(t, "without the option", readWith(t, options, head+"{}}}}"), "null", "pass --security")

	options.ImportSecurity, options.Audience = true, "shop"
	for _, tt := range []struct{ operation, use, warning string }{
		{`{parameters: [{name: x-key, in: header, required: true}]}`, "[" + key + "]", ""},
		{`{security: []}`, "null", ""},
		{`{security: [{bearer: []}]}`, `[{key-auth: {key_header: Authorization}}]`, ""},
		{
			`{security: [{oidc: [a, b]}]}`,
			`[{jwt: {issuer: "https://id.test", audience: shop, claims: {scope: a b}}}]`,
			"",
		},
		{`{security: [{key: [], oidc: []}]}`, "[" + key + ", " + jwt + "]", ""},
		{`{security: [{key: []}, {oidc: []}]}`, "[{auth: {any: [" + key + ", " + jwt + "]}}]", ""},
		{`{security: [{}, {key: []}]}`, "[{auth: {optional: true, any: [" + key + "]}}]", ""},
		{`{security: [{basic: []}, {key: []}]}`, "[" + key + "]", "securitySchemes.basic is not imported"},
		{`{security: [{bearer: [], oidc: []}, {key: []}]}`, "[" + key + "]", "accepts only single schemes"},
	} {
		checkUse(t, tt.operation, readWith(t, options, head+tt.operation+"}}}"), tt.use, tt.warning)
	}

	if found := readWith(
		t, options, head+"{security: [{basic: [], key: []}]}}}}",
	); !strings.HasSuffix(string(found.Routes[0].Use), ` 501"}]`) || !found.IsIncomplete {
		t.Errorf(
			"Read with an unenforceable requirement = %+v, want it incomplete, with a step that responds 501",
			found,
		)
	}

	checkUse(
		t, "one pattern", readWith(t, options, head+`{security: []}}, "/a#2": {get: {}}}}`), "["+key+"]",
		"their route enforces both",
	)
	for scheme, want := range map[string]string{"oauth": "pass --issuer", "typo": "not defined"} {
		_, err := Read(jsonOf(t, head+"{security: [{"+scheme+": []}]}}}}"), options)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Read with the security scheme %s = %v, want an error containing %q", scheme, err, want)
		}
	}

	withoutAudience := options
	withoutAudience.Audience = ""
	_, err := Read(jsonOf(t, head+"{security: [{oidc: []}]}}}}"), withoutAudience)
	if err == nil || !strings.Contains(err.Error(), "pass --audience") {
		t.Errorf("Read without an audience = %v, want an error that asks for one", err)
	}

	options.Issuer = "https://id.test"
	found := readWith(
		t,
		options,
		`{swagger: "2.0", securityDefinitions: {o: {type: oauth2}}, paths: {/a: {get: {security: [{o: []}]}}}}`,
	)

	checkUse(t, "Swagger", found, "["+jwt+"]", "")
}
