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
// ACL rules admit. The result has no steps, and so admits no client, if there are no such users or too many.
func convertBasicAuth(p *plugin, result *conversion, rules acl) authMethod {
	hideCredentials := p.config.boolean("hide_credentials", false)
	firstLine := basicAuthFirstLine(p, result)
	userLines, logins := basicAuthUsers(p, result, rules)
	if logins == nil {
		return authMethod{}
	}

	lines := slices.Concat([]string{firstLine}, userLines, []string{"}"})
	method := authMethod{
		verifySteps:   []step{caddyStep(lines...)},
		identifySteps: []step{identifyBy(userPlaceholder, logins)},
	}
	if hideCredentials {
		method.afterSteps = []step{caddyStep("request_header -Authorization")}
	}
	return method
}

// basicAuthFirstLine returns the line that opens the directive basic_auth, with the plugin's realm. It reports a realm
// that a Caddyfile cannot express.
func basicAuthFirstLine(p *plugin, result *conversion) string {
	if realm := p.config.text("realm"); realm != "" && realm != "service" { // "service" is Kong's default
		if quoted, ok := caddyfileToken(realm); ok {
			return "basic_auth bcrypt " + quoted + " {"
		}
		p.reportUnsupported(result, restrictsNothing, "realm")
	}
	return "basic_auth {"
}

// basicAuthUsers returns a line of the directive basic_auth and a login for each usable credential of the consumers
// that the rules admit. If there are too many, it adds a blocker to result and returns none.
func basicAuthUsers(p *plugin, result *conversion, rules acl) (lines []string, logins []login) {
	for _, cons := range p.converter.consumersByList[basicList] {
		for _, cred := range cons.credentials[basicList] {
			if !rules.admits(cons) {
				continue
			}
			if len(logins) == maxPasswords {
				result.blockers = append(result.blockers, p.converter.report(
					Blocked, p.startLine, "%s has more than %d users; use key-auth or oidc", p.label, maxPasswords,
				))
				return nil, nil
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
	return lines, logins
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
	if problem := c.loginProblem(name, password); problem != "" {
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

	hash, err := c.reuseOrGenerateHash(name, password)
	if err != nil {
		c.addError(cred.startLine, "%s: %v", cred.label, err)
	}
	c.hashesByLogin[key] = hash
	return hash
}

// loginProblem says why a user name and password cannot be converted, or returns "".
func (c *converter) loginProblem(name, password string) string {
	switch {
	case !userName.MatchString(name) || name == "import": // the Caddyfile would read "import" as its directive
		return "has a user name that basic_auth cannot take"
	case password == "" || len(password) > 72: // the limit of bcrypt
		return "needs a password of 1 to 72 bytes"
	case c.passwordsAreHashed || kongHash.MatchString(password):
		// A dump of Kong has hashes, which must not become passwords.
		return "has Kong's hash in place of the password; put the password there"
	}
	return ""
}

// reuseOrGenerateHash returns a bcrypt hash of a user's password. It reuses the hash of an earlier import if that
// matches, because a new one would have another salt.
func (c *converter) reuseOrGenerateHash(name, password string) (string, error) {
	for _, hash := range c.earlierHashesByUser[name] {
		cost, _ := bcrypt.Cost([]byte(hash)) // 0 for a malformed hash
		if cost == bcrypt.DefaultCost && bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil {
			return hash, nil
		}
	}

	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.DefaultCost)
	return string(hash), err
}
