package dgate

import (
	"context"
	"net/http"
	"regexp"
	"slices"
	"strconv"

	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// operationField matches the field of a validation error. It captures the index of the operation, and the field within
// its resource.
var operationField = regexp.MustCompile(`^operations\[(\d+)]\.put\.?(.*)`)

// findRejectedResources finds the resources for which DGate has rejected a transaction with err. It returns the
// reasons, keyed by [translate.Resource.RejectionKey], a digest that identifies what a resource was translated from.
func (p *project) findRejectedResources(ctx context.Context, ops []operation, err error) map[translate.Digest]string {
	failure := asRejection(err)
	if failure == nil {
		return nil
	}

	reasons := map[translate.Digest]string{}
	for _, field := range slices.Backward(failure.Fields) { // backward, so that a resource's first error wins
		parts := operationField.FindStringSubmatch(field.Field)
		if parts == nil {
			continue
		}
		opIndex, _ := strconv.Atoi(parts[1]) // the pattern matches only digits
		resourceField := parts[2]
		if opIndex < len(ops) && ops[opIndex].resource != nil { // a deletion has no resource
			reasons[ops[opIndex].resource.RejectionKey] = resourceField + ": " + field.Problem
		}
	}

	// The error names no operation, so the culprit has to be searched for.
	if len(reasons) == 0 {
		return p.bisect(ctx, ops)
	}
	return reasons
}

// bisect uses dry runs to find the first operation that DGate rejects, when its error has not named one. It returns
// the reason, keyed as in findRejectedResources, or nil if it finds no rejected resource. Resources come after those
// that they refer to, so any prefix of the operations can be tried, provided that it includes the namespace.
func (p *project) bisect(ctx context.Context, ops []operation) map[translate.Digest]string {
	// The operations before low are taken to be valid, and the prefix that ends with ops[high] has failed with highErr.
	low, high := 0, len(ops)
	if i := slices.IndexFunc(ops, func(op operation) bool { return op.Kind == "namespace" }); i >= 0 {
		low = i
	}
	var highErr error
	for low < high {
		middle := (low + high) / 2
		if err := p.dryRunPrefix(ctx, ops, middle+1); err != nil {
			high, highErr = middle, err
		} else {
			low = middle + 1
		}
	}

	failure := asRejection(highErr)
	if failure == nil || ops[high].resource == nil { // a deletion has no resource
		return nil
	}
	return map[translate.Digest]string{ops[high].resource.RejectionKey: failure.Message}
}

// dryRunPrefix tries the first n operations in a dry run. The dry run also deletes what the remaining operations
// delete, and the stored routes that they would replace, because the old version of a route may not agree with a
// changed module.
func (p *project) dryRunPrefix(ctx context.Context, ops []operation, n int) error {
	prefix := slices.Clone(ops[:n])
	for _, op := range ops[n:] {
		isDeletion := op.resource == nil
		if isDeletion || (op.Kind == "route" && p.storedResources[op.key] != nil) {
			prefix = append(prefix, p.deleteOperation(op.key))
		}
	}

	body := map[string]any{"operations": prefix}
	_, err := p.client.call(ctx, http.MethodPost, "api/v1/apply?dryRun=true", body, nil)
	return err
}
