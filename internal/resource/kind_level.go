package resource

import (
	"bytes"
	"reflect"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/lib/schedule"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// levelRoutes introduced modules in the steps of namespaces and services, parameters in the conditions of steps,
// and the schedules of [schedule.UsesExtendedSyntax].
const levelRoutes = 12

// levelDeny introduced guard in steps, and [RepeatCount] in conditions.
const levelDeny = 14

// levelCheckScheme introduced the scheme of active health checks.
const levelCheckScheme = 15

// levelOrigin introduced origin and public in steps, and join in identityHeaders.
const levelOrigin = 16

// levelServesRefused introduced servesRefused in steps.
const levelServesRefused = 17

// levelNeverGuards introduced guard: never in steps.
const levelNeverGuards = 18

// levelGRPCCheck introduced grpc in active health checks.
const levelGRPCCheck = 19

// RepeatCount matches a count in a regular expression, such as {2} or {1,3}.
var RepeatCount = regexp.MustCompile(`\{\d+(,\d*)?\}`)

// LevelOf returns the feature level that every node needs before an encoded resource of this kind can be stored.
// Feature levels number the features of DGate's releases, and an older node would ignore a feature that it does not
// know. The result is the highest level among the kind, the fields that are set, and the steps in `use`.
func (k *Kind) LevelOf(data []byte) int {
	level := max(k.Level, 1)
	if ProjectOf(data) != "" {
		level = max(level, levelProjects)
	}
	if k.Name == "token" && bytes.Contains(data, []byte(`"role":"keys"`)) {
		level = max(level, levelKeysRole)
	}

	if !k.mayUseNewFeatures(data) { // most resources need no decoding
		return level
	}
	obj, err := DecodeStored(k, data)
	if err != nil {
		return level // the store rejects it with a better error than a missing level
	}
	return max(level, k.levelOfContent(obj))
}

// mayUseNewFeatures reports whether an encoded resource may have a field or a value that needs a feature level. A field
// with a level is omitted from the JSON when it is unset. The health check options scheme and grpc, and a Unix socket,
// are new values of a service's old fields.
func (k *Kind) mayUseNewFeatures(data []byte) bool {
	has := func(text string) bool { return bytes.Contains(data, []byte(text)) }
	if k.Name == "service" && (has(`"scheme"`) || has(`"grpc"`) || has(`"unix:`)) {
		return true
	}
	return slices.ContainsFunc(k.Fields, func(f Field) bool {
		return f.Level > 0 && bytes.Contains(data, []byte(`"`+f.Name+`"`))
	})
}

// levelOfContent returns the highest feature level among a resource's fields, values and steps, or 0.
func (k *Kind) levelOfContent(obj Object) int {
	level := 0
	fields := reflect.ValueOf(obj).Elem()
	for _, f := range k.Fields {
		if f.Level > level && !fields.FieldByIndex(f.index).IsZero() {
			level = f.Level
		}
	}

	// Some features are values of older fields.
	switch obj := obj.(type) {
	case *Module:
		if schedule.UsesExtendedSyntax(obj.Schedule) {
			level = max(level, levelRoutes)
		}
	case *Service:
		level = max(level, obj.levelOfValues())
	case *Domain:
		level = max(level, obj.levelOfLists())
	case *Route:
		if RepeatCount.MatchString(obj.When) {
			level = max(level, levelDeny)
		}
	}

	if holder, ok := obj.(PolicyHolder); ok {
		for _, step := range ListedSteps(holder) {
			level = max(level, k.levelOfStep(step))
		}
	}
	return level
}

// levelOfValues returns the feature level that the values of the service's older fields need, or 0.
func (s *Service) levelOfValues() (level int) {
	if s.activeCheckScheme() != "" {
		level = levelCheckScheme
	}
	if s.hasGRPCCheck() {
		level = max(level, levelGRPCCheck)
	}
	if s.hasSocket() {
		level = max(level, levelSockets)
	}
	if s.joinsIdentityHeaders() {
		level = max(level, levelOrigin)
	}
	return level
}

// levelOfStep returns the feature level that a step needs in a resource of this kind. A member such as guard needs its
// level even if it is set to false.
func (k *Kind) levelOfStep(step Step) int {
	level := policyinfo.TraitsOf(step.Policy, step.Options).Level
	if step.NeverGuards {
		level = max(level, levelNeverGuards)
	}
	if step.hasServesRefusedField {
		level = max(level, levelServesRefused)
	}
	if step.hasOriginField || step.hasPublicField {
		level = max(level, levelOrigin)
	}
	if step.hasGuardField || RepeatCount.MatchString(step.When) {
		level = max(level, levelDeny)
	}
	if (step.Module != "" && k.Name != "route") || PathParams(step.When) != nil {
		level = max(level, levelRoutes)
	}
	return level
}
