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

// convertJWT returns one jwt step for each credential of the consumers that the rules admit. soleMethod says that no
// other plugin can accept the request instead.
func convertJWT(p *plugin, result *conversion, rules acl, soleMethod bool) (m authMethod) {
	config := p.config
	c := p.conv
	claim := cmp.Or(config.text("key_claim_name"), "iss")
	const anyKey = "%s: kid is not compared; a token is accepted if the key of any permitted consumer has signed it"
	if claim == "kid" && len(rules.allow)+len(rules.deny) > 0 { // consumers may share a key
		result.blocks = append(result.blocks, c.report(Blocked, config.line("key_claim_name"), anyKey, p.label))
	} else if claim == "kid" {
		c.report(Omitted, config.line("key_claim_name"), anyKey, p.label)
	}

	leeway := "5s" // Kong has none, but it does not check iat either
	if !slices.Contains(config.texts("claims_to_verify"), "exp") {
		leeway = ""
		c.report(
			Differs, p.start, "%s: a token needs an exp claim that has not passed, which Kong did not check", p.label,
		)
	}

	if config.node("header_names") != nil && !config.has("header_names") {
		c.report(
			Omitted, config.line("header_names"),
			"%s: header_names is empty, but tokens are also read from Authorization", p.label,
		)
	}

	cookies := append(config.texts("cookie_names"), "") // so that cookies[0] exists
	if len(cookies) > 2 {
		c.report(Omitted, config.line("cookie_names"), "%s: only the first of cookie_names is read", p.label)
	}

	secretIsBase64 := config.boolean("secret_is_base64", false)
	var logins []login
	var unusable []*Finding
	for _, cons := range c.consumersByList[jwtList] {
		for _, cred := range cons.credentials[jwtList] {
			if !rules.admits(cons) {
				continue
			}

			name := cred.text("key")
			key, problem := c.jwtKey(cons, cred, secretIsBase64)
			if _, ok := caddyfileToken(literalRegexp(name)); problem == "" && (name == "" || !ok) {
				problem = "has no usable key, the value that the claim " + claim + " must have"
			}
			if problem != "" {
				unusable = append(unusable, c.report(
					Omitted, cred.start, "the JWT credential of consumer %s %s", cons.name, problem,
				))
				continue
			}

			var required options
			switch claim {
			case "iss":
				required = options{{"issuer", name}}
			case "kid": // it is not compared
			default:
				required = options{{"claims", options{{claim, name}}}}
			}

			m.verify = append(m.verify, step{
				policy: "jwt", options: append(required, key()).with("cookie", cookies[0]).with("leeway", leeway),
			})
			logins = append(logins, login{name, cons})
		}
	}

	switch {
	// No credential is usable and there is no other way in, so the route is closed.
	case m.verify == nil && unusable != nil && soleMethod:
		for _, f := range unusable {
			f.Severity = Blocked
		}
		result.blocks = append(result.blocks, unusable...)
	case m.verify == nil:
	case len(m.verify) >= resource.MaxSteps:
		result.blocks = append(result.blocks, c.report(
			Blocked, p.start, "%s has more than %d credentials; use one issuer with a JWKS", p.label,
			resource.MaxSteps-1,
		))
		m.verify = m.verify[:1]
	case claim == "iss" && !soleMethod: // another method may have accepted the request, and set no issuer
		m.identify = []step{identifyBy("{http.auth.user.iss}", logins).onlyIf("{http.auth.user.iss} != ''")}
		// The issuer identifies the consumer, or there is only one consumer.
	case claim == "iss" ||
		(soleMethod && !slices.ContainsFunc(logins, func(l login) bool { return l.consumer != logins[0].consumer })):
		m.identify = []step{identifyBy("{http.auth.user.iss}", logins)}
	default:
		m.lacksIdentityHeader = true
		c.report(
			Omitted, config.line("key_claim_name"), "%s: %s is not sent, and limits count by the claim sub", p.label,
			identityHeader,
		)
	}
	return m
}

// jwtKey checks the key of a JWT credential, or returns why it is unusable. The function that it returns stores the
// secret, if there is one, and returns the option that verifies the credential's tokens.
func (c *converter) jwtKey(cons *consumer, cred *object, secretIsBase64 bool) (key func() option, problem string) {
	algorithm := cmp.Or(cred.text("algorithm"), "HS256")
	minimum, symmetric := map[string]int{"HS256": 32, "HS384": 48, "HS512": 64}[algorithm]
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
		c.rejectReference(node.Line, cred.label+": secret", secret)
	}
	if secretIsBase64 {
		text := strings.NewReplacer("-", "+", "_", "/", "=", "").Replace(secret.text)
		decoded, err := base64.RawStdEncoding.DecodeString(text)
		if err != nil || !utf8.Valid(decoded) {
			return nil, "has a binary secret, which cannot be stored; replace it with a string"
		}
		secret = expanded{text: string(decoded)}
	}

	if len(secret.text) < minimum {
		return nil, "has a secret that is shorter than the hash of " + algorithm +
			", which RFC 7518 forbids; replace it here and at the issuer"
	}
	return func() option {
		return option{"secret", c.ensureSecret(cred.start, cons.name+"-jwt", secret.text, secret.variable)}
	}, ""
}
