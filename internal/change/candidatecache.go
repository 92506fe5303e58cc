package change

import (
	"regexp"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

var cacheWrite = regexp.MustCompile(`setCache|getOrSetCache`)

// cacheWarnings names the modules that cache values, if a canary changes them or something that they may read.
func (a *attempt) cacheWarnings(c *candidate.Record) (warnings lint.Findings, err error) {
	if c.Mode != candidate.Canary {
		return nil, nil
	}
	check := func(rec state.Record) {
		obj, _ := rec.Object() // the gateway reports an unreadable module
		if m, ok := obj.(*resource.Module); ok && cacheWrite.Match(m.Payload) {
			warnings = append(warnings, lint.CanarySharesCache.At(
				rec.Key, "payload",
				"%s uses dgate/storage, which all clients share: cached values can hide the change from the canary, "+
					"or pass it to other clients; if the change affects a value, give it a new cache id", rec.Key,
			))
		}
	}
	changed, changesData := map[resource.Key]bool{}, map[string]bool{}
	for _, op := range sortedChanges(a.ops) {
		switch op.Key.Kind {
		case "module":
			if changed[op.Key] = true; !op.Delete {
				check(state.Record{Key: op.Key, Data: op.Data})
			}
		case "secret", "document", "service":
			changesData[op.Key.Namespace] = true
		}
	}
	err = a.db.View(func(r *state.Reader) error {
		for rec, err := range r.List("module", c.Namespace) {
			if err != nil {
				return err
			}
			if changesData[rec.Key.Namespace] && !changed[rec.Key] {
				check(rec)
			}
		}
		return nil
	})
	return warnings, err
}
