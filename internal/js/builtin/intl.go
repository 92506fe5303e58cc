package builtin

import (
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/dop251/goja"
	"golang.org/x/text/collate"
	"golang.org/x/text/feature/plural"
	"golang.org/x/text/language"
	"golang.org/x/text/unicode/norm"

	"github.com/dgate-io/caddy-dgate/internal/js/inspect"
)

// localeData is the parsed intl.txt: the data for Intl, by locale and key.
type localeData struct {
	locales []string
	values  map[string]string // keyed by locale + " " + key
}

// readLocales parses intl.txt. Each line has a locale, a key and a value, separated by tabs, and the lines of a locale
// are adjacent.
var readLocales = sync.OnceValue(func() localeData {
	text, _ := polyfillFiles.ReadFile("polyfill/intl.txt") // reading an embedded file cannot fail
	d := localeData{values: map[string]string{}}
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), "\t", 3)
		locale, key, value := fields[0], fields[1], fields[2]
		if len(d.locales) == 0 || d.locales[len(d.locales)-1] != locale {
			d.locales = append(d.locales, locale)
		}
		d.values[locale+" "+key] = value
	}
	return d
})

// newIntl creates the global Intl from intl.js, and gives that script the native functions that it needs.
func newIntl(r *Realm) goja.Value {
	data := readLocales()
	host := r.rt.NewObject()
	locales := make([]any, len(data.locales))
	for i, l := range data.locales {
		locales[i] = l
	}
	_ = host.Set("locales", r.rt.NewArray(locales...))

	natives := map[string]func(goja.FunctionCall) goja.Value{
		// data(locale, key) returns a value from intl.txt.
		"data": func(call goja.FunctionCall) goja.Value {
			return r.rt.ToValue(data.values[call.Argument(0).String()+" "+call.Argument(1).String()])
		},
		"zone":     func(goja.FunctionCall) goja.Value { return r.rt.ToValue(r.zoneName()) },
		"fields":   r.timeFields,
		"plural":   r.plural,
		"collator": r.collator,
		// ignored(option) and unknown(locale) log warnings about what Intl does not support.
		"ignored": func(call goja.FunctionCall) goja.Value {
			r.host.Warn("Intl ignores the option " + call.Argument(0).String())
			return goja.Undefined()
		},
		"unknown": func(call goja.FunctionCall) goja.Value {
			r.host.WarnOfUnknownLocale(call.Argument(0))
			return goja.Undefined()
		},
	}
	for name, fn := range natives {
		_ = host.Set(name, fn)
	}
	return r.runPolyfill("intl.js", host)
}

// zoneName returns the name of the realm's time zone.
func (r *Realm) zoneName() string {
	if r.isUTC {
		return "UTC"
	}
	return localZone()
}

// localZone returns the name of the node's time zone.
var localZone = sync.OnceValue(func() string {
	name := time.Local.String()
	if name == "Local" {
		file, _ := os.Readlink("/etc/localtime")
		_, name, _ = strings.Cut(file, "zoneinfo/")
	}
	if _, err := time.LoadLocation(name); err != nil || name == "" {
		return "UTC"
	}
	return name
})

// timeFields returns the calendar and clock fields of a time value (argument 0) in a named time zone (argument 1). They
// end with the zone's offset in minutes and its abbreviation.
func (r *Realm) timeFields(call goja.FunctionCall) goja.Value {
	name := call.Argument(1).String()
	zone, err := loadZone(name)
	if err != nil {
		r.host.Throw(&RangeError{"Invalid time zone specified: " + inspect.Truncate(name, MaxQuoted)})
	}

	t := time.UnixMilli(call.Argument(0).ToInteger()).In(zone)
	abbreviation, offset := t.Zone()
	return r.rt.NewArray(t.Year(), int(t.Month()), t.Day(), int(t.Weekday()), t.Hour(), t.Minute(), t.Second(),
		t.Nanosecond()/int(time.Millisecond), offset/60, abbreviation)
}

// zones caches the loaded time zones, of which there are a few hundred at most.
var zones sync.Map //nolint:gochecknoglobals // a cache

// loadZone returns the time zone for an IANA name or a fixed offset such as +01:00.
func loadZone(name string) (*time.Location, error) {
	// The file system accepts many spellings of a name, such as Europe//Berlin. Only the latest spelling is cached.
	key := strings.ToLower(path.Clean(name))
	if zone, ok := zones.Load(key); ok && zone.(*time.Location).String() == name {
		return zone.(*time.Location), nil
	}

	if strings.EqualFold(name, "utc") || strings.EqualFold(name, "gmt") {
		return time.UTC, nil
	}
	if t, err := time.Parse("-07:00", name); err == nil {
		return t.Location(), nil
	}
	// time.LoadLocation accepts these two, but they are not names of zones.
	if name == "" || name == "Local" {
		return nil, os.ErrNotExist
	}

	zone, err := time.LoadLocation(name)
	if err == nil {
		zones.Store(key, zone)
	}
	return zone, err
}

// plural returns the CLDR plural category of a number. Its arguments are the locale, the type of rules, and the digits
// before and after the decimal point.
func (r *Realm) plural(call goja.FunctionCall) goja.Value {
	rules := plural.Cardinal
	if call.Argument(1).String() == "ordinal" {
		rules = plural.Ordinal
	}

	locale := language.Make(call.Argument(0).String())
	whole := call.Argument(2).String()
	fraction := call.Argument(3).String()
	lastDigits := func(s string) int {
		n, _ := strconv.Atoi("0" + s[max(0, len(s)-9):]) // nine digits are enough for plural rules, and cannot overflow
		return n
	}

	significantFraction := strings.TrimRight(fraction, "0")
	// MatchPlural takes the operands that CLDR calls i, v, w, f and t.
	form := rules.MatchPlural(
		locale,
		lastDigits(whole),
		len(fraction),
		len(significantFraction),
		lastDigits(fraction),
		lastDigits(significantFraction),
	)

	categories := [...]string{
		plural.Other: "other",
		plural.Zero:  "zero",
		plural.One:   "one",
		plural.Two:   "two",
		plural.Few:   "few",
		plural.Many:  "many",
	}
	return r.rt.ToValue(categories[form])
}

// withoutMarks removes accents and other nonspacing marks from s.
func withoutMarks(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Mn, r) {
			return -1
		}
		return r
	}, norm.NFD.String(s))
}

// digitRun matches a number, and captures it without leading zeros.
var digitRun = regexp.MustCompile(`0*(\d+)`)

// collator returns a function that compares strings in a locale's collation order. Its arguments are the locale and
// the options sensitivity and numeric of Intl.Collator.
func (r *Realm) collator(call goja.FunctionCall) goja.Value {
	locale := call.Argument(0)
	sensitivity := call.Argument(1)
	numeric := call.Argument(2)

	var options []collate.Option
	switch sensitivity.String() {
	case "base":
		options = append(options, collate.IgnoreCase, collate.IgnoreDiacritics)
	case "accent":
		options = append(options, collate.IgnoreCase)
	}

	prepare := func(s string) string { return s } // is applied to both strings before they are compared
	if sensitivity.String() == "case" {
		prepare = withoutMarks
	}
	if numeric.ToBoolean() {
		options = append(options, collate.Numeric)
		// collate sorts 1.0.5 after 1.1.0, because it gives zero no weight. Putting the digit 1 before each number
		// avoids zero and keeps the order.
		prepareLetters := prepare
		prepare = func(s string) string { return digitRun.ReplaceAllString(prepareLetters(s), "1$1") }
	}

	c := collate.New(language.Make(locale.String()), options...)
	const name, arity = "", 2
	return r.newFunction(name, arity, func(call goja.FunctionCall) goja.Value {
		a := r.ToString(call.Argument(0))
		b := r.ToString(call.Argument(1))
		r.checkLength("compare", a, maxNormalizedLength)
		r.checkLength("compare", b, maxNormalizedLength)
		return r.rt.ToValue(c.CompareString(prepare(a.String()), prepare(b.String())))
	})
}
