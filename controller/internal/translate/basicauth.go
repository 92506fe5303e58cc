package translate

import (
	"cmp"
	_ "embed"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// basicAuthModule checks passwords. Caddy's basic_auth lacks the default hash of htpasswd, and would put the hashes
// into a route, where every reader of the admin API could see them.
//
//go:embed basicauth.js
var basicAuthModule []byte

var (
	// usableHash matches what the module can verify: $apr1$, or bcrypt with a cost from 4 to 14.
	usableHash = regexp.MustCompile(`^(\$apr1\$[^$]{0,8}\$[./\w]{22}|\$2[aby]\$(0[4-9]|1[0-4])\$[./\w]{53})$`)
	// hashScheme matches the start of other well-known hashes. The rest of a value may be a password, so it is never
	// shown.
	hashScheme = regexp.MustCompile(`^(\{(S?SHA|PLAIN)\}|\$([156y]|argon2id)\$|\$2[aby]\$\d\d)`)
)

// basicAuthStep returns the guard for the annotation auth-type: basic. It adds the module and the secret that the guard
// needs to the action, or makes the action invalid.
func (n *nginxIngress) basicAuthStep(a *action) fields {
	g := n.gateway
	if g.basicAuthModule == nil {
		body := fields{"payload": basicAuthModule, "moduleType": "javascript", "edition": originalEdition}
		g.basicAuthModule = g.buildResource("module", "basic-auth", g.Ref, body)
	}
	options := fields{"realm": n.nginxValues["auth-realm"]}

	secret, secretProblem := n.usersSecret(a.route)
	if secretProblem == nil {
		options["secret"] = secret.Name
		a.neededResources = append(a.neededResources, secret, g.basicAuthModule)
	} else {
		secretProblem = secretProblem.withPlace(nginxPrefix + "auth-secret")
		a.invalidate(secretProblem)
		a.referenceProblem = cmp.Or(a.referenceProblem, secretProblem)
	}
	return fields{"module": g.basicAuthModule.Name, "options": options, "guard": true}
}

// usersSecret returns a DGate secret with the users from the Kubernetes Secret that the annotation auth-secret names,
// as "name" or "namespace/name". from is the Ingress that refers to the Secret.
func (n *nginxIngress) usersSecret(from object.Ref) (*Resource, *problem) {
	g := n.gateway
	ref := object.Ref{Kind: "Secret", Namespace: from.Namespace, Name: n.nginxValues["auth-secret"]}
	if namespace, name, found := strings.Cut(ref.Name, "/"); found {
		ref.Namespace = namespace
		ref.Name = name
	}
	if refused := g.checkReferenceGrant(from, ref); refused != nil {
		return nil, refused
	}

	secretType := cmp.Or(n.nginxValues["auth-secret-type"], "auth-file")
	users, unusable := n.loadUsers(ref, secretType)
	if unusable != nil {
		return nil, unusable
	}

	// The name cannot clash with that of a Middleware's secret, which has no dot before its first underscore.
	name := fmt.Sprintf("%s.%s_%s", secretType, ref.Namespace, ref.Name)
	return g.buildResource("secret", name, ref, fields{"data": users}), nil
}

// loadUsers returns the usable lines "user:hash" of the Secret ref, and adds warnings about the others to the status
// of the Ingress. It is a problem if no line is usable.
func (n *nginxIngress) loadUsers(ref object.Ref, secretType string) (string, *problem) {
	g := n.gateway
	if g.WithoutSecrets { // without a cluster, as in the command render, there are no Secrets
		return offlineSecret, nil // a placeholder that names no user
	}

	secret := getObject[*corev1.Secret](g.translation, ref)
	lines, unreadable := readUsers(secret, ref, secretType)
	if unreadable != nil {
		return "", unreadable
	}

	usable, warnings := usableUsers(lines)
	if len(usable) == 0 {
		return "", unsupportedf("%s has no usable user: %s", ref, strings.Join(warnings, "; "))
	}
	for _, warning := range warnings {
		g.ensureStatus("Ingress", n.Ingress).addWarning("%s: %s", ref, warning)
	}
	return strings.Join(usable, "\n"), nil
}

// readUsers returns the lines "user:hash" of a Secret, which may be nil. secretType is auth-map for a key per user, or
// auth-file for the output of htpasswd in the key auth.
func readUsers(secret *corev1.Secret, ref object.Ref, secretType string) (lines []string, _ *problem) {
	if secret == nil {
		return nil, unsupportedf("there is no %s", ref)
	}

	if secretType == "auth-map" {
		for _, user := range slices.Sorted(maps.Keys(secret.Data)) {
			lines = append(lines, user+":"+strings.TrimSpace(string(secret.Data[user])))
		}
	} else {
		for line := range strings.Lines(string(secret.Data["auth"])) {
			line = strings.TrimSpace(line)
			if line != "" && !strings.HasPrefix(line, "#") {
				lines = append(lines, line)
			}
		}
	}

	if lines == nil {
		return nil, unsupportedf(
			"%s needs the key auth with the output of htpasswd, or auth-secret-type: auth-map",
			ref,
		)
	}
	return lines, nil
}

// maxUserWarnings bounds the messages about one Secret.
const maxUserWarnings = 5

// usableUsers returns the lines whose hashes the module can verify, and says what is wrong with the others. As in
// nginx, only the first line of a user counts, and a comment may follow the hash.
func usableUsers(lines []string) (usable, warnings []string) {
	seen := map[string]bool{}
	for i, line := range lines {
		user, rest, isPair := strings.Cut(line, ":")
		hash, _, _ := strings.Cut(rest, ":")

		switch {
		case !isPair || !utf8.ValidString(line):
			warnings = append(warnings, fmt.Sprintf("entry %d is not user:hash", i+1))
		case seen[user]: // ignore a repeated user
		case usableHash.MatchString(hash):
			usable = append(usable, user+":"+hash)
		default:
			warnings = append(warnings, fmt.Sprintf(
				"user %.50q cannot log in, because the hash is %s: use htpasswd -B, with a cost of at most 14",
				user, cmp.Or(hashScheme.FindString(hash), "of an unknown kind"),
			))
		}
		seen[user] = true
	}
	return usable, warnings[:min(len(warnings), maxUserWarnings)]
}
