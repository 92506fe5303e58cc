package dgate

import (
	"context"
	"net/http"
	"regexp"
	"slices"
	"sort"
	"strconv"

	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

var operationField = regexp.MustCompile(`^operations\[(\d+)]\.put\.?(.*)`)

// blame finds the resources for which DGate has rejected a transaction, and returns the reasons by their causes.
func (p *project) blame(ctx context.Context, ops []operation, err error) map[translate.Digest]string {
	failure := asRejection(err)
	if failure == nil {
		return nil
	}
	reasons := map[translate.Digest]string{}
	for _, field := range slices.Backward(failure.Fields) { // so that each resource keeps its first
		if parts := operationField.FindStringSubmatch(field.Field); parts != nil {
			if i, _ := strconv.Atoi(parts[1]); i < len(ops) && ops[i].resource != nil {
				reasons[ops[i].resource.Cause] = parts[2] + ": " + field.Problem
			}
		}
	}
	if len(reasons) == 0 {
		return p.bisect(ctx, ops)
	}
	return reasons
}

// bisect finds a culprit with dry runs, for an error that names no operation. Resources come after those that they
// refer to, so any leading part of the operations can be tried, provided that it includes the namespace.
func (p *project) bisect(ctx context.Context, ops []operation) map[translate.Digest]string {
	namespaceIndex := max(slices.IndexFunc(ops, func(op operation) bool { return op.Kind == "namespace" }), 0)
	var lastErr error
	culprit := namespaceIndex + sort.Search(len(ops)-namespaceIndex, func(n int) bool {
		prefix := slices.Clone(ops[:namespaceIndex+n+1])
		// The stored versions of the remaining routes may not agree with a changed module.
		for _, op := range ops[len(prefix):] {
			if op.resource == nil || (op.Kind == "route" && p.members[op.key] != nil) {
				prefix = append(prefix, p.deleteOperation(op.key))
			}
		}

		body := map[string]any{"operations": prefix}
		_, err := p.client.call(ctx, http.MethodPost, "api/v1/apply?dryRun=true", body, nil)
		if err != nil {
			lastErr = err
		}
		return err != nil
	})
	if failure := asRejection(lastErr); failure != nil && ops[culprit].resource != nil {
		return map[translate.Digest]string{ops[culprit].resource.Cause: failure.Message}
	}
	return nil
}
