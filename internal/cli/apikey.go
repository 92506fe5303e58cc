package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// newKeyFields returns the fields for creating an API key or a token. The name is optional, because one can be
// generated.
func newKeyFields(k *resource.Kind) (allowed, required []string) {
	allowed, required = everyField(k)
	return allowed, without(required, "name")
}

// needsGeneratedValue reports whether the input is a key or a token whose value must be generated.
func (in *input) needsGeneratedValue() bool {
	return display.IsKeyOrToken(in.kind) && in.stringValue("hash") == "" && in.stringValue("value") == ""
}

// checkTokenScope returns an error if -n appears to limit a new token. The flag cannot be made to limit it, because a
// script that passes -n to every command may mean a token for all namespaces.
func (s *commands) checkTokenScope(in *input) error {
	selectsNamespace := s.Flags.Namespace != "" && s.Flags.Namespace != session.AllNamespaces
	scope := in.fieldValues["namespaces"]
	hasScope := scope != nil && string(scope) != "null"
	if in.kind.Name != "token" || !selectsNamespace || hasScope {
		return nil
	}

	fix := "namespaces=" + display.SafeLine(s.Flags.Namespace)
	if in.stringValue("role") == resource.RoleAdmin { // an admin token cannot be limited to namespaces
		fix = "role=write " + fix
	}
	return fmt.Errorf("input error: -n or -e does not limit a token: write %s, or namespaces='*' for all", fix)
}

// runCreateKey creates a key or a token and prints it. The server gets only a hash, so that only the user ever sees the
// credential.
func runCreateKey(ctx context.Context, s *commands, client *adminclient.Client, in *input) error {
	if in.stringValue("name") == "" {
		in.fieldValues["name"] = display.JSONString(strings.ToLower(rand.Text()[:12]))
	}
	if err := in.kind.CheckKey(in.key()); err != nil {
		return fmt.Errorf("input error: %w", err)
	}

	// A literal such as $ADMIN_TOKEN means that the shell did not expand the variable.
	if resource.IsUnexpandedReference(in.stringValue("value")) {
		return fmt.Errorf("input error: value %s", resource.UnexpandedProblem)
	}
	if err := s.FailIfStrictWarnings(); err != nil {
		return err
	}

	if in.needsGeneratedValue() {
		return s.createWithGeneratedValue(ctx, client, in)
	}

	// A value or hash that the user has supplied is stored like any other resource.
	if err := in.replaceValueWithHash(in.stringValue("value")); err != nil {
		return err
	}
	return runCreate(ctx, s, client, in)
}

// createWithGeneratedValue generates the value of a new key or token, stores its hash, and prints it. If the value
// cannot be printed, the resource is deleted again.
func (s *commands) createWithGeneratedValue(ctx context.Context, client *adminclient.Client, in *input) error {
	credential := resource.GenerateKeyText(in.stringValue("name"))
	if err := in.replaceValueWithHash(credential); err != nil {
		return err
	}

	written, err := client.Put(ctx, in.key(), in.body(), adminclient.Condition{MustBeAbsent: true})
	if s.reportIfAlreadyExists(in, err) { // only with --if-absent
		if s.Flags.Output == session.FormatValue { // a script would go on with an empty credential
			return errors.New("-o value has nothing to print, because the value of an existing one is not stored")
		}
		return nil
	}
	if err != nil {
		return err
	}
	return s.printCredentialOrDelete(ctx, client, in, credential, written)
}

// printCredentialOrDelete prints a generated credential that has just been stored, after the warnings in written. If
// printing fails, it deletes the key or token.
func (s *commands) printCredentialOrDelete(
	ctx context.Context, client *adminclient.Client, in *input, credential string, written *adminclient.Written,
) error {
	// A closed pipe must be a write error, and not end the process, so that the deletion below can run.
	sigpipe := make(chan os.Signal, 1)
	signal.Notify(sigpipe, syscall.SIGPIPE)
	defer signal.Stop(sigpipe)

	s.Warn(written.Warnings...)
	err := s.printCredential(in, credential)
	if err == nil {
		return nil
	}

	// The value was never shown, so the credential is useless.
	if deleteErr := client.Delete(ctx, in.key(), adminclient.Condition{}); deleteErr != nil {
		return fmt.Errorf("%w; the value is lost, and deleting %s failed: %w", err, in.key(), deleteErr)
	}
	return fmt.Errorf("%w; %s was deleted, because its value could not be shown", err, in.key())
}

// printCredential prints a new key or token in the selected output format. It replaces the hash in the input with
// credential.
func (s *commands) printCredential(in *input, credential string) error {
	fmt.Fprintln(s.Stderr, "keep the value: it is not stored, and cannot be shown again")
	delete(in.fieldValues, "hash")
	in.fieldValues["value"] = display.JSONString(credential)

	if s.Flags.Output == session.FormatValue {
		_, err := fmt.Fprintln(s.Stdout, credential)
		return err
	}
	// If the user gave no namespace, the output names the default one.
	fallbacks := map[string]string{"namespace": string(display.JSONString(in.key().Namespace))}
	return s.Print(in.kind, in.objectWithFallbacks(fallbacks))
}

// replaceValueWithHash removes the field "value", and sets the field "hash" to the hash of text. It does nothing if
// text is empty.
func (in *input) replaceValueWithHash(text string) error {
	if text == "" {
		return nil
	}
	hash, err := resource.HashValue(text)
	if err != nil {
		return fmt.Errorf("input error: %w", err)
	}

	delete(in.fieldValues, "value")
	in.fieldValues["hash"] = display.JSONString(hash)
	return nil
}
