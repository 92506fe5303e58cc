package kong

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// maxPasswords bounds the size of the step and the time spent on hashing.
const maxPasswords = 200

var (
	// userName excludes what could end the block of basic_auth, or be read as anything but a name.
	userName   = regexp.MustCompile(`^[\pL\pN_][\pL\pN_.@+=-]*$`)
	storedUser = regexp.MustCompile(`(?m)^\s*(\S+) (\$2a\$\d\d\$[./A-Za-z0-9]{53})\r?$`)
	kongHash   = regexp.MustCompile(`^[0-9a-f]{40}$`)
)

// AddPasswordHashes collects the hashes that an earlier import has written. text is a step's options or a file.
func (o *Options) AddPasswordHashes(text []byte) {
	for _, m := range storedUser.FindAllStringSubmatch(strings.ReplaceAll(string(text), `\n`, "\n"), -1) {
		user, hash := m[1], m[2]
		if o.earlierHashesByUser == nil {
			o.earlierHashesByUser = map[string][]string{}
		}
		if !slices.Contains(o.earlierHashesByUser[user], hash) {
			o.earlierHashesByUser[user] = append(o.earlierHashesByUser[user], hash)
		}
	}
}

// convertBasicAuth converts the plugin basic-auth to a basic_auth directive, with the users of the consumers that the
// ACL rules admit. The result has no steps, and so admits nobody, if there are no such users or too many.
func convertBasicAuth(p *plugin, result *conversion, rules acl) (method authMethod) {
	hideCredentials := p.config.boolean("hide_credentials", false)
	lines := []string{"basic_auth {"}
	if realm := p.config.text("realm"); realm != "" && realm != "service" { // "service" is Kong's default
		if quoted, ok := caddyfileToken(realm); ok {
			lines[0] = "basic_auth bcrypt " + quoted + " {"
		} else {
			p.reportUnsupported(result, restrictsNothing, "realm")
		}
	}

	var logins []login
	for _, cons := range p.converter.consumersByList[basicList] {
		for _, cred := range cons.credentials[basicList] {
			if !rules.admits(cons) {
				continue
			}
			if len(logins) == maxPasswords {
				result.blockers = append(result.blockers, p.converter.report(
					Blocked, p.startLine, "%s has more than %d users; use key-auth or oidc", p.label, maxPasswords,
				))
				return authMethod{}
			}

			name := cred.text("username")
			if slices.ContainsFunc(logins, func(l login) bool { return l.name == name }) {
				cred.reportInvalid("username", "is already used by another credential")
			}
			if hash := p.converter.passwordHash(cons, cred); hash != "" {
				lines = append(lines, "  "+name+" "+hash)
				logins = append(logins, login{name, cons})
			}
		}
	}

	if logins == nil {
		return authMethod{}
	}
	method.verifySteps = []step{caddyStep(append(lines, "}")...)}
	method.identifySteps = []step{identifyBy(userPlaceholder, logins)}
	if hideCredentials {
		method.afterSteps = []step{caddyStep("request_header -Authorization")}
	}
	return method
}

// passwordHash returns the bcrypt hash of a credential's password. If the credential cannot be converted, it reports
// why and returns "".
func (c *converter) passwordHash(cons *consumer, cred *object) string {
	name := cred.text("username")
	password := cred.text("password")
	key := [2]string{name, password}
	if hash, ok := c.hashesByLogin[key]; ok {
		return hash
	}

	c.rejectUnexpandedReference(cred.line("password"), cred.label+": password", cred.credential("password"))
	problem := ""
	switch {
	case !userName.MatchString(name) || name == "import": // the Caddyfile would read "import" as its directive
		problem = "has a user name that basic_auth cannot take"
	case password == "" || len(password) > 72:
		problem = "needs a password of 1 to 72 bytes"
	case c.passwordsAreHashed || kongHash.MatchString(password):
		// A dump of Kong has hashes, which must not become passwords.
		problem = "has Kong's hash in place of the password; put the password there"
	}
	if problem != "" {
		c.report(Omitted, cred.startLine, "the basic-auth credential of consumer %s %s", cons.name, problem)
		return ""
	}

	if c.MaxPasswords > 0 && len(c.hashesByLogin) >= c.MaxPasswords {
		const noLine = 0
		c.addError(noLine, "the file has more than %d basic-auth passwords; use dgate-cli import", c.MaxPasswords)
		return ""
	}
	if resource.IsUnexpandedReference(password) {
		c.report(
			Differs, cred.startLine,
			"a password of consumer %s works, but looks like an unexpanded variable and could be guessed; replace it",
			cons.name,
		)
	}

	// Reuse the hash of an earlier import if it matches, because a new one would have another salt.
	earlierHashes := c.earlierHashesByUser[name]
	i := slices.IndexFunc(earlierHashes, func(hash string) bool {
		cost, _ := bcrypt.Cost([]byte(hash))
		return cost == bcrypt.DefaultCost && bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
	})
	if i >= 0 {
		c.hashesByLogin[key] = earlierHashes[i]
		return earlierHashes[i]
	}

	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.DefaultCost)
	if err != nil {
		c.addError(cred.startLine, "%s: %v", cred.label, err)
	}
	c.hashesByLogin[key] = string(hash)
	return string(hash)
}
