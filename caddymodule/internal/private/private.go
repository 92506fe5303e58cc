// Package private reads the unexported admin and TLS fields of Caddy and CertMagic that have no accessor. The
// packages caddycompat and redact in handlers/internal write other unexported fields; docs/architecture.md lists them
// all.
package private

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"
)

// fields lists the fields that this package reads. If one is missing, the configuration fails to load.
var fields = []struct {
	owner reflect.Type
	name  string
	typ   reflect.Type
}{
	{reflect.TypeFor[caddy.Context](), "cfg", reflect.TypeFor[*caddy.Config]()},
	{reflect.TypeFor[caddytls.OnDemandConfig](), "permission", reflect.TypeFor[caddytls.OnDemandPermission]()},
	{reflect.TypeFor[caddytls.ACMEIssuer](), "issuer", reflect.TypeFor[*certmagic.ACMEIssuer]()},
	{reflect.TypeFor[caddytls.AutomationPolicy](), "magic", reflect.TypeFor[*certmagic.Config]()},
	{reflect.TypeFor[caddytls.ConnectionPolicy](), "matchers", reflect.TypeFor[[]caddytls.ConnectionMatcher]()},
	{reflect.TypeFor[caddytls.TLS](), "managing", reflect.TypeFor[map[string]string]()},
	{reflect.TypeFor[caddytls.TLS](), "loaded", reflect.TypeFor[map[string]string]()},
	{reflect.TypeFor[caddytls.AutomationConfig](), defaultPolicyField, reflect.TypeFor[*caddytls.AutomationPolicy]()},
	{reflect.TypeFor[certmagic.Cache](), "cache", reflect.TypeFor[map[string]certmagic.Certificate]()},
	{reflect.TypeFor[certmagic.Cache](), "mu", reflect.TypeFor[sync.RWMutex]()},
	{reflect.TypeFor[certmagic.ACMEIssuer](), "httpClient", reflect.TypeFor[*http.Client]()},
	{reflect.TypeFor[certmagic.Certificate](), "managed", reflect.TypeFor[bool]()},
	{reflect.TypeFor[certmagic.Config](), "certCache", reflect.TypeFor[*certmagic.Cache]()},
}

const defaultPolicyField = "defaultPublicAutomationPolicy"

// Check verifies that the linked versions of Caddy and CertMagic have every unexported field that this package
// reads. If it returns an error, no other function of this package may be called.
func Check() error {
	var errs []error
	for _, field := range fields {
		if f, ok := field.owner.FieldByName(field.name); !ok || f.Type != field.typ {
			errs = append(errs, fmt.Errorf(
				"this version of DGate does not work with this version of Caddy: %s has no field %s of type %s",
				field.owner, field.name, field.typ,
			))
		}
	}
	return errors.Join(errs...)
}

// AdminConfig returns the admin settings of a context's configuration.
func AdminConfig(ctx caddy.Context) *caddy.AdminConfig {
	config := (*caddy.Config)(reflect.ValueOf(ctx).FieldByName("cfg").UnsafePointer())
	if config == nil || config.Admin == nil {
		return new(caddy.AdminConfig)
	}
	return config.Admin
}

// HasPermission reports whether on-demand TLS has a permission module. Provisioning clears PermissionRaw and keeps the
// loaded module in an unexported field, so both are checked.
func HasPermission(app *caddytls.TLS) bool {
	if app.Automation == nil || app.Automation.OnDemand == nil {
		return false
	}
	od := app.Automation.OnDemand
	return od.Ask != "" || od.PermissionRaw != nil || !reflect.ValueOf(od).Elem().FieldByName("permission").IsNil()
}

// PermissionIs reports whether the permission module has the type T. [HasPermission] must be true.
func PermissionIs[T any](app *caddytls.TLS) bool {
	module := reflect.ValueOf(app.Automation.OnDemand).Elem().FieldByName("permission")
	return !module.IsNil() && module.Elem().Type() == reflect.TypeFor[T]()
}

// Client returns an issuer's HTTP client, or nil if the issuer is not ready. The client may be changed only before
// the configuration starts.
func Client(issuer *caddytls.ACMEIssuer) *http.Client {
	inner := reflect.ValueOf(issuer).Elem().FieldByName("issuer")
	if inner.IsNil() {
		return nil
	}
	return (*http.Client)(inner.Elem().FieldByName("httpClient").UnsafePointer())
}

// IsManaged reports whether Caddy obtains and renews cert automatically, as opposed to loading a certificate that
// the user supplied.
func IsManaged(cert certmagic.Certificate) bool {
	return reflect.ValueOf(cert).FieldByName("managed").Bool()
}

// Config returns the CertMagic configuration of a provisioned automation policy.
func Config(policy *caddytls.AutomationPolicy) *certmagic.Config {
	return (*certmagic.Config)(reflect.ValueOf(policy).Elem().FieldByName("magic").UnsafePointer())
}

// Matchers returns the matchers of a provisioned connection policy.
func Matchers(policy *caddytls.ConnectionPolicy) []caddytls.ConnectionMatcher {
	field := reflect.ValueOf(policy).Elem().FieldByName("matchers")
	return *(*[]caddytls.ConnectionMatcher)(field.Addr().UnsafePointer())
}

// Managing returns the names whose certificates a started TLS app manages.
func Managing(app *caddytls.TLS) (names []string) {
	for _, key := range reflect.ValueOf(app).Elem().FieldByName("managing").MapKeys() {
		names = append(names, key.String())
	}
	return names
}

// MatchingCertificates is like [caddytls.AllMatchingCertificates] for a provisioned TLS app. That function panics if
// background work calls it while Caddy exits, because Caddy sets its global cache to nil. The app's policies keep
// their reference.
func MatchingCertificates(app *caddytls.TLS, name string) []certmagic.Certificate {
	field := reflect.ValueOf(app.Automation).Elem().FieldByName(defaultPolicyField)
	policy := (*caddytls.AutomationPolicy)(field.UnsafePointer())
	return Cache(Config(policy)).AllMatchingCertificates(name)
}

// HasCertificateFor is like [caddytls.TLS.HasCertificateForSubject], but also works while Caddy exits.
func HasCertificateFor(app *caddytls.TLS, name string) bool {
	hasKey := func(field, key string) bool {
		return reflect.ValueOf(app).Elem().FieldByName(field).MapIndex(reflect.ValueOf(key)).IsValid()
	}
	isManaging := func(subject string) bool { return hasKey("managing", subject) }

	return slices.ContainsFunc(MatchingCertificates(app, name), func(cert certmagic.Certificate) bool {
		return hasKey("loaded", cert.Hash()) || slices.ContainsFunc(cert.Names, isManaging)
	})
}

// Cached returns all certificates in cache.
func Cached(cache *certmagic.Cache) []certmagic.Certificate {
	v := reflect.ValueOf(cache).Elem()
	mu := (*sync.RWMutex)(v.FieldByName("mu").Addr().UnsafePointer())
	mu.RLock()
	defer mu.RUnlock()
	byHash := (*map[string]certmagic.Certificate)(v.FieldByName("cache").Addr().UnsafePointer())
	return slices.Collect(maps.Values(*byHash))
}

// Cache returns the certificate cache, which all automation policies share.
func Cache(config *certmagic.Config) *certmagic.Cache {
	return (*certmagic.Cache)(reflect.ValueOf(config).Elem().FieldByName("certCache").UnsafePointer())
}
