package importexport

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient/original"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// planAndStore plans storing objs, shows the changes, and applies them once they are confirmed. The first plan has all
// resources except documents, which follow in batches.
func (im *importer) planAndStore(cmd *cobra.Command, objs []resource.Object) error {
	client, err := im.session.NewClient(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := keepNamespaceSettings(cmd.Context(), client, objs); err != nil {
		return err
	}

	// Documents do not join the project, because a later import would delete them if it could not read their
	// collection.
	resources := slices.DeleteFunc(slices.Clone(objs), isDocument)
	var resourcePlan *plan.Plan
	if im.project != "" {
		client = client.WithSource(adminclient.FromFile)
		resourcePlan, err = im.planProject(cmd.Context(), client, resources)
	} else {
		client = client.WithSource(adminclient.FromImport)
		resourcePlan, err = im.planSkippingRejected(cmd.Context(), client, resources)
	}
	if err != nil {
		return err
	}
	if resourcePlan.Effects.TokenIsReadOnly && !im.dryRun {
		return plan.ErrReadOnly
	}

	plans := []*plan.Plan{resourcePlan}
	for _, batch := range splitDocuments(im.documentsWithParents(objs, resourcePlan)) {
		p, err := im.planSkippingRejected(cmd.Context(), client, batch)
		if err != nil {
			return err
		}
		plans = append(plans, p)
	}
	return im.confirmAndApply(cmd, client, plans)
}

// confirmAndApply shows the plans. Unless this is a dry run or nothing would change, it then asks for confirmation and
// applies them.
func (im *importer) confirmAndApply(cmd *cobra.Command, client *adminclient.Client, plans []*plan.Plan) error {
	showErr := im.showPlans(cmd, plans)
	err := cmp.Or(showErr, im.failIfStrictAndIncomplete())
	if err != nil || im.dryRun || !slices.ContainsFunc(plans, (*plan.Plan).HasChanges) {
		return err
	}
	if err := im.session.Confirm(im.yes); err != nil {
		return err
	}

	if err := im.applyPlans(cmd.Context(), client, plans); err != nil {
		return err
	}
	_, err = fmt.Fprintln(im.session.NotesWriter(cmd), "imported")
	return err
}

// applyPlans applies the plans that have changes. The first plan has the resources, and the others are batches of
// documents.
func (im *importer) applyPlans(ctx context.Context, client *adminclient.Client, plans []*plan.Plan) error {
	status := im.session.StatusLine()
	if resources := plans[0]; resources.HasChanges() {
		if _, err := resources.Apply(ctx, client, im.session.Warn); err != nil {
			return err
		}
	}

	for i := 1; i < len(plans); i++ {
		p := plans[i]
		if !p.HasChanges() {
			continue
		}

		status.Set("applying batch %d of %d", i+1, len(plans))
		// Unlike p.Apply, this does not require the versions that the plan saw, because the first plan has changed the
		// collections.
		effects, err := client.Apply(ctx, p.Ops)
		status.Clear()
		if err != nil {
			return fmt.Errorf("batch %d of %d, after %d were stored: %w", i+1, len(plans), i, p.ExplainApplyError(err))
		}
		im.session.Warn(effects.Warnings...)
	}
	return nil
}

// These limit one batch of documents, well below what a transaction may hold.
const (
	maxBatchCount = 2000
	maxBatchBytes = 8 << 20
)

func isDocument(obj resource.Object) bool { return obj.Key().Kind == "document" }

// documentWithParents is a document with the namespace and the collection that it is in.
type documentWithParents struct {
	*resource.Document
	parents []resource.Object
}

// documentsWithParents returns the documents in objs whose namespaces and collections are in the accepted plan. It
// skips the others.
func (im *importer) documentsWithParents(objs []resource.Object, accepted *plan.Plan) []documentWithParents {
	planned := map[resource.Key]resource.Object{}
	for _, op := range accepted.Ops {
		if op.Put != nil {
			planned[op.Put.Key()] = op.Put
		}
	}

	var documents []documentWithParents
	for _, obj := range objs {
		d, ok := obj.(*resource.Document)
		if !ok {
			continue
		}

		namespace := planned[resource.Key{Kind: "namespace", Name: d.Namespace}]
		collection := planned[resource.Key{Kind: "collection", Namespace: d.Namespace, Name: d.Collection}]
		if namespace == nil || collection == nil {
			im.recordSkipped(d.Key(), "its collection was skipped")
			continue
		}
		documents = append(documents, documentWithParents{
			Document: d, parents: []resource.Object{namespace, collection},
		})
	}
	return documents
}

// splitDocuments divides documents into batches. Each batch includes their namespaces and collections, so that it can
// be planned before anything is stored.
func splitDocuments(documents []documentWithParents) (batches [][]resource.Object) {
	var batch []resource.Object
	size := 0
	parentsInBatch := map[resource.Object]bool{}
	for _, d := range documents {
		if len(batch) >= maxBatchCount || (size+len(d.Data) > maxBatchBytes && size > 0) {
			batches = append(batches, batch)
			batch = nil
			size = 0
			clear(parentsInBatch)
		}

		for _, obj := range d.parents {
			if !parentsInBatch[obj] {
				batch = append(batch, obj)
				parentsInBatch[obj] = true
			}
		}

		batch = append(batch, d.Document)
		size += len(d.Data)
	}

	if len(batch) > 0 {
		batches = append(batches, batch)
	}
	return batches
}

// planSkippingRejected returns a plan of the resources that the server accepts. It skips those that the server rejects,
// and plans again. The server then rejects the resources that refer to the skipped ones, so this may take several
// rounds.
func (im *importer) planSkippingRejected(
	ctx context.Context, client *adminclient.Client, objs []resource.Object,
) (*plan.Plan, error) {
	ops := putOperations(objs)
	// With --adopt, the import takes over resources of other projects. A batch of documents needs that too, because it
	// is planned before its collections have been adopted.
	for i := range ops {
		ops[i].Adopt = im.adopt
	}

	for len(ops) > 0 {
		trial := &plan.Plan{Ops: ops}
		err := trial.FetchEffects(ctx, client)
		if err == nil {
			im.session.Warn(trial.Effects.Warnings...)
			return trial, nil
		}

		reasons := rejectionReasons(err)
		// Nothing can be skipped if the plan was sent in several parts, because the server numbers the operations of
		// each part anew.
		if len(reasons) == 0 || wasPlannedInParts(trial) {
			return nil, err
		}

		remaining := im.skipRejected(ops, reasons)
		if len(remaining) == len(ops) { // nothing was skipped, so another try would fail too
			return nil, err
		}
		ops = remaining
	}

	noEffects := &adminclient.Effects{JSON: []byte(`{"results":[]}`)}
	return &plan.Plan{Effects: noEffects}, nil
}

// skipRejected records as skipped the operations whose indexes are in reasons, and returns the others.
func (im *importer) skipRejected(ops []adminclient.Operation, reasons map[int][]string) []adminclient.Operation {
	var remaining []adminclient.Operation
	for i, op := range ops {
		if why := reasons[i]; why != nil {
			im.recordSkipped(op.Put.Key(), strings.Join(why, "; "))
		} else {
			remaining = append(remaining, op)
		}
	}
	return remaining
}

func putOperations(objs []resource.Object) (ops []adminclient.Operation) {
	for _, obj := range objs {
		ops = append(ops, adminclient.Operation{Put: obj})
	}
	return ops
}

// recordSkipped records that a resource is not imported, and why.
func (im *importer) recordSkipped(key resource.Key, why string) {
	im.skipped = append(im.skipped, original.Unread{Key: key, Why: why})
}

// rejectionReasons returns why the server has rejected operations, by their indexes. It returns nil unless all field
// errors in err are about operations.
func rejectionReasons(err error) map[int][]string {
	apiErr, ok := errors.AsType[*adminclient.Error](err)
	if !ok {
		return nil
	}

	reasons := map[int][]string{}
	for _, f := range apiErr.Fields {
		// A field looks like operations[3].put.paths.
		rest, ok := strings.CutPrefix(f.Field, "operations[")
		number, field, _ := strings.Cut(rest, "]")
		i, err := strconv.Atoi(number)
		if !ok || err != nil || i < 0 {
			return nil
		}

		field = strings.TrimPrefix(strings.TrimPrefix(field, ".put"), ".")
		reasons[i] = append(reasons[i], strings.TrimPrefix(field+": "+f.Problem, ": "))
	}
	return reasons
}

// showPlans prints the first plan, and only counts the documents of the others.
func (im *importer) showPlans(cmd *cobra.Command, plans []*plan.Plan) error {
	if err := plan.Show(im.session.Session, cmd, plans[0]); err != nil {
		return err
	}
	if len(plans) == 1 {
		return nil
	}
	countByAction := map[string]int{}
	for _, p := range plans[1:] {
		for i, op := range p.Ops {
			if _, ok := op.Put.(*resource.Document); ok {
				countByAction[p.Effects.PerOperation[i].Action]++
			}
		}
	}

	_, err := fmt.Fprintf(
		im.session.NotesWriter(cmd),
		"documents: %d to create, %d to change; %s\n",
		countByAction[adminapi.Created],
		countByAction[adminapi.Changed],
		plan.FormatUnchangedCount(im.session.Session, countByAction[adminapi.Unchanged], "read"),
	)
	return err
}

// keepNamespaceSettings copies the security settings, which are those of [resource.SafeNamespace], from the stored
// namespaces to those in objs, so that an import does not change them.
func keepNamespaceSettings(ctx context.Context, client *adminclient.Client, objs []resource.Object) error {
	for _, obj := range objs {
		ns, ok := obj.(*resource.Namespace)
		if !ok || ns.Validate() != nil { // the plan reports an invalid one
			continue
		}

		data, err := client.Get(ctx, ns.Key())
		if resource.CodeOf(err) == resource.NotFound {
			continue
		}
		var existing resource.Namespace
		if err == nil {
			err = json.Unmarshal(data, &existing)
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", ns.Key(), err)
		}

		ns.DenyByDefault = existing.DenyByDefault
		ns.Errors = existing.Errors
		ns.PreserveHost = existing.PreserveHost
	}
	return nil
}

// wasPlannedInParts reports whether the server got only some of the operations at a time, so that its errors number
// them differently.
func wasPlannedInParts(p *plan.Plan) bool {
	return len(p.Transactions) != 1 || len(p.Transactions[0]) != len(p.Ops)
}
