package kong

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/pemfile"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// convertJWT converts a jwt plugin to a method of authentication, with one jwt step for each credential of the
// consumers that the rules admit. soleMethod says that no other plugin can accept the request instead. Problems that
// close the route are added to result.
func convertJWT(p *plugin, result *conversion, rules acl, soleMethod bool) authMethod {
	keyClaim := cmp.Or(p.config.text("key_claim_name"), "iss")
	if keyClaim == "kid" {
		reportUncomparedKid(p, result, rules)
	}

	steps, logins, unusable := convertJWTCredentials(p, rules, keyClaim)
	if steps == nil {
		if soleMethod { // there is no other way in, so the unusable credentials close the route
			for _, f := range unusable {
				f.Severity = Blocked
			}
			result.blockers = append(result.blockers, unusable...)
		}
		return authMethod{}
	}
	if len(steps) >= resource.MaxSteps {
		result.blockers = append(result.blockers, p.converter.report(
			Blocked, p.startLine, "%s has more than %d credentials; use one issuer with a JWKS", p.label,
			resource.MaxSteps-1,
		))
		return authMethod{verifySteps: steps[:1]} // the route is closed anyway
	}

	// Add the step that names the consumer in identityHeader, if the consumer can be determined.
	method := authMethod{verifySteps: steps}
	hasSeveralConsumers := slices.ContainsFunc(logins, func(l login) bool { return l.consumer != logins[0].consumer })
	switch {
	case keyClaim == "iss" && !soleMethod: // another method may have accepted the request, and set no issuer
		method.identifySteps = []step{identifyBy("{http.auth.user.iss}", logins).onlyIf("{http.auth.user.iss} != ''")}
	case keyClaim == "iss" || (soleMethod && !hasSeveralConsumers):
		// The issuer identifies the consumer, or there is only one consumer.
		method.identifySteps = []step{identifyBy("{http.auth.user.iss}", logins)}
	default:
		method.lacksIdentityHeader = true
		p.converter.report(
			Omitted, p.config.line("key_claim_name"), "%s: %s is not sent, and limits count by the claim sub", p.label,
			identityHeader,
		)
	}
	return method
}

// convertJWTCredentials returns a jwt step and a login for each usable credential of the consumers that the rules
// admit, and the findings that it has reported for the others. keyClaim is the claim that selects a credential.
func convertJWTCredentials(p *plugin, rules acl, keyClaim string) (steps []step, logins []login, unusable []*Finding) {
	c := p.converter
	leeway := convertJWTLeeway(p)
	cookie := convertJWTLocations(p)
	secretIsBase64 := p.config.boolean("secret_is_base64", false)

	for _, owner := range c.consumersByList[jwtList] {
		for _, cred := range owner.credentials[jwtList] {
			if !rules.admits(owner) {
				continue
			}

			claimValue := cred.text("key")
			keyOption, problem := c.jwtKey(owner, cred, secretIsBase64)
			_, isExpressible := caddyfileToken(literalRegexp(claimValue))
			if problem == "" && (claimValue == "" || !isExpressible) {
				problem = "has no usable key, the value that the claim " + keyClaim + " must have"
			}
			if problem != "" {
				unusable = append(unusable, c.report(
					Omitted, cred.startLine, "the JWT credential of consumer %s %s", owner.name, problem,
				))
				continue
			}

			jwtOptions := append(keyClaimOptions(keyClaim, claimValue), keyOption())
			jwtOptions = jwtOptions.withUnlessEmpty("cookie", cookie).withUnlessEmpty("leeway", leeway)
			steps = append(steps, step{policy: "jwt", options: jwtOptions})
			logins = append(logins, login{claimValue, owner})
		}
	}
	return steps, logins, unusable
}

// reportUncomparedKid reports that a jwt plugin selects credentials by the header kid, which a jwt step cannot check.
// That closes the route if rules admit only some consumers, because consumers may share a key.
func reportUncomparedKid(p *plugin, result *conversion, rules acl) {
	const kidNotCompared = "%s: kid is not compared; a token is accepted if the key of any permitted consumer has signed it"
	line := p.config.line("key_claim_name")
	if len(rules.allow)+len(rules.deny) > 0 {
		result.blockers = append(result.blockers, p.converter.report(Blocked, line, kidNotCompared, p.label))
	} else {
		p.converter.report(Omitted, line, kidNotCompared, p.label)
	}
}

// convertJWTLeeway returns the option leeway for a jwt plugin. If the plugin does not verify the claim exp, it reports
// that a jwt step does, and returns "" for the default.
func convertJWTLeeway(p *plugin) string {
	if slices.Contains(p.config.texts("claims_to_verify"), "exp") {
		return "5s" // Kong has none, but it does not check iat either
	}
	p.converter.report(
		Differs, p.startLine, "%s: a token needs an exp claim that has not passed, which Kong did not check", p.label,
	)
	return ""
}

// convertJWTLocations returns the cookie from which a jwt plugin reads tokens, or "". It reports the plugin's settings
// for headers and cookies that a jwt step cannot follow.
func convertJWTLocations(p *plugin) (cookie string) {
	config := p.config
	if config.node("header_names") != nil && !config.has("header_names") { // present, but empty
		p.converter.report(
			Omitted, config.line("header_names"),
			"%s: header_names is empty, but tokens are also read from Authorization", p.label,
		)
	}

	cookieNames := config.texts("cookie_names")
	if len(cookieNames) == 0 {
		return ""
	}
	if len(cookieNames) > 1 {
		p.converter.report(Omitted, config.line("cookie_names"), "%s: only the first of cookie_names is read", p.label)
	}
	return cookieNames[0]
}

// keyClaimOptions returns the options of a jwt step that require the claim keyClaim to have a value.
func keyClaimOptions(keyClaim, value string) options {
	switch keyClaim {
	case "iss":
		return options{{"issuer", value}}
	case "kid": // it is not compared
		return nil
	}
	return options{{"claims", options{{keyClaim, value}}}}
}

// jwtKey checks the key of a JWT credential, or returns why it is unusable. The function that it returns stores the
// secret, if there is one, and returns the option that verifies the credential's tokens.
func (c *converter) jwtKey(owner *consumer, cred *object, secretIsBase64 bool) (key func() option, problem string) {
	algorithm := cmp.Or(cred.text("algorithm"), "HS256")
	minSecretBytes, symmetric := map[string]int{"HS256": 32, "HS384": 48, "HS512": 64}[algorithm]
	if !symmetric {
		public := strings.TrimSpace(cred.text("rsa_public_key")) + "\n"
		if _, err := pemfile.PublicKey(public); err != nil || strings.Contains(public, "PRIVATE") {
			return nil, "has no valid public key in rsa_public_key"
		}
		return func() option { return option{"key", public} }, ""
	}

	var secret expanded
	if node := cred.scalar("secret"); node != nil {
		secret = c.expandRequired(node)
		c.rejectUnexpandedReference(node.Line, cred.label+": secret", secret)
	}
	if secretIsBase64 {
		text := strings.NewReplacer("-", "+", "_", "/", "=", "").Replace(secret.text)
		decoded, err := base64.RawStdEncoding.DecodeString(text)
		if err != nil || !utf8.Valid(decoded) {
			return nil, "has a binary secret, which cannot be stored; replace it with a string"
		}
		secret = expanded{text: string(decoded)}
	}

	if len(secret.text) < minSecretBytes {
		return nil, "has a secret that is shorter than the hash of " + algorithm +
			", which RFC 7518 forbids; replace it here and at the issuer"
	}
	return func() option {
		return option{"secret", c.ensureSecret(cred.startLine, owner.name+"-jwt", secret.text, secret.variable)}
	}, ""
}
