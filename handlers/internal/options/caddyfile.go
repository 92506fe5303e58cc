// Package options parses and checks the options of handlers and policies, from a Caddyfile or from JSON.
//
//   - caddyfile.go: reading a directive's block. decode.go: reading JSON, with unknown and required options
//   - scalars.go: converting values of the wrong type, such as "on" to true, and warning of suspicious ones
//   - values.go: sizes, IP ranges and namespace names
//   - placeholders.go: the placeholders that options may use, their short forms, and hints about environment variables
//   - describe.go: listing a handler's options for the reference
package options

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Block reads a directive whose block has one option on each line. readers has a function for each option, which is
// called with d at the option's name. Only the options in repeatable may appear more than once.
func Block(d *caddyfile.Dispenser, readers map[string]func() error, repeatable ...string) error {
	d.Next()
	directive := d.Val()
	if d.NextArg() {
		return d.Errf("%s takes a matcher and a block, not %q", directive, d.Val())
	}

	var once Once
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		if !slices.Contains(repeatable, d.Val()) {
			if err := once.Check(d); err != nil {
				return err
			}
		}

		read := readers[d.Val()]
		if read == nil {
			return d.Errf(
				"unrecognized %s option %q; there are %s", directive, d.Val(),
				strings.Join(slices.Sorted(maps.Keys(readers)), ", "),
			)
		}

		if err := read(); err != nil {
			return err
		}
		if d.NextArg() {
			return d.ArgErr()
		}
	}
	return nil
}

// Flag reads an option without arguments.
func Flag(to *bool) func() error {
	return func() error {
		*to = true
		return nil
	}
}

// OptionalBool reads an option whose absence differs from false. Without an argument, it is true.
func OptionalBool(d *caddyfile.Dispenser, to **bool) func() error {
	return func() error {
		option := d.Val()
		value := "true"
		if d.NextArg() {
			value = d.Val()
		}
		if value != "true" && value != "false" {
			return d.Errf("%s must be true or false, not %q", option, value)
		}

		*to = new(value == "true")
		return nil
	}
}

// String reads an option with one argument.
func String(d *caddyfile.Dispenser, to *string) func() error {
	return func() error {
		if !d.AllArgs(to) {
			return d.ArgErr()
		}
		return nil
	}
}

// Strings reads an option with one or more arguments.
func Strings[T ~[]string](d *caddyfile.Dispenser, to *T) func() error {
	return func() (err error) {
		*to, err = List(d)
		return err
	}
}

// Int reads an option that is a positive integer.
func Int(d *caddyfile.Dispenser, to *int) func() error {
	return func() error {
		name := d.Val()
		var text string
		if !d.AllArgs(&text) {
			return d.ArgErr()
		}

		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return d.Errf("%s must be a positive integer, not %q", name, text)
		}
		*to = n
		return nil
	}
}

// Duration reads an option that is a duration.
func Duration(d *caddyfile.Dispenser, to *caddy.Duration) func() error {
	return func() error {
		name := d.Val()
		args := d.RemainingArgs()
		if len(args) == 0 {
			return d.ArgErr()
		}

		span, err := duration.Parse(strings.Join(args, " "))
		if err != nil {
			return d.Errf("%s %v", name, err)
		}
		*to = caddy.Duration(span)
		return nil
	}
}

// Pair reads an option with a name and a value into a map.
func Pair(d *caddyfile.Dispenser, to *map[string]string) func() error {
	return func() error {
		var name, value string
		if !d.AllArgs(&name, &value) {
			return d.ArgErr()
		}

		if *to == nil {
			*to = map[string]string{}
		}
		if _, repeated := (*to)[name]; repeated {
			warnAt(d, lint.RepeatedOption, name+" is given twice; only the last value is used")
		}
		(*to)[name] = value
		return nil
	}
}

// JSON reads an option that is JSON in one argument.
func JSON(d *caddyfile.Dispenser, to *json.RawMessage) func() error {
	return func() error {
		var text string
		if !d.AllArgs(&text) {
			return d.ArgErr()
		}

		if !json.Valid([]byte(text)) {
			return d.Errf("%q is not JSON; write it between backquotes", text)
		}
		*to = json.RawMessage(text)
		return nil
	}
}

// Size reads an option that is a number of bytes, such as 1MiB.
func Size[T ~int64](d *caddyfile.Dispenser, to *T) func() error {
	return func() error {
		var text string
		if !d.AllArgs(&text) {
			return d.ArgErr()
		}

		const minWithoutUnit = 1 // any number may lack a unit
		bytes, err := ParseSize(text, minWithoutUnit)
		if err != nil {
			return d.WrapErr(err)
		}

		if warning := sizeWarning(text); warning != "" {
			// An error would keep Caddy from starting with a Caddyfile that has always had this.
			logAt(d).Error(text + " is read as " + warning)
		}
		*to = T(bytes) //nolint:gosec // bounded by ParseSize
		return nil
	}
}

// List reads one or more arguments. Unquoted commas between them are ignored, as between site addresses.
func List(d *caddyfile.Dispenser) ([]string, error) {
	var list []string
	for d.NextArg() {
		arg := d.Val()
		if !d.Token().Quoted() {
			arg = strings.Trim(arg, ",")
			if arg == "" {
				continue
			}
		}
		list = append(list, arg)
	}
	if len(list) == 0 {
		return nil, d.ArgErr()
	}
	return list, nil
}

// Once rejects an option that appears twice in a Caddyfile block. The zero value is ready to use, for one block.
type Once struct{ seen map[string]bool }

// Check records the option that d is at, and returns an error if it was seen before.
func (o *Once) Check(d *caddyfile.Dispenser) error {
	option := d.Val()
	if o.seen[option] {
		return d.Errf("%s is given twice; give it once", option)
	}
	if o.seen == nil {
		o.seen = map[string]bool{}
	}
	o.seen[option] = true
	return nil
}

// warnAt logs a warning about something that the adapted JSON no longer shows.
func warnAt(d *caddyfile.Dispenser, rule lint.Rule, warning string) {
	logAt(d).Warn(warning, zap.String("rule", string(rule)))
}

// logAt returns a logger whose entries name the place that d is at.
func logAt(d *caddyfile.Dispenser) *zap.Logger {
	return caddy.Log().Named("dgate").With(zap.String("file", d.File()), zap.Int("line", d.Line()))
}
