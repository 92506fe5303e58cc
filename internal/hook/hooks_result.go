package hook

import (
	"errors"
	"net/http"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// This file fails the hooks that return something other than a Response, and evidently expect it to have an effect. An
// arrow function also returns the value of an assignment, a chained call or a condition, which must stay harmless.

// checkNonResponseResult checks the result of a hook other than responseModifier.
func (f *frame) checkNonResponseResult(v goja.Value) error {
	responded := f.scope.headerWritten || f.scope.status != 0
	returnedWriter := f.responseObj != nil && v == f.responseObj // as in "return ctx.response()"

	switch {
	case responded, returnedWriter, goja.IsUndefined(v):
		return nil
	case f.hook == RequestModifier:
		return f.checkRequestModifierResult(v)
	case f.vm.IsMemberHook(f.hook): // see handleWorkerResult
		return nil
	case f.hook == RequestHandler && f.looksLikeContent(v):
		return &js.TypeError{Message: "requestHandler returned " + native.TypeName(v) +
			", which is not a Response: return Response.json(…) or new Response(…), or nothing for status 204"}
	}
	return nil
}

// checkRequestModifierResult checks the result of a requestModifier that has not responded.
func (f *frame) checkRequestModifierResult(v goja.Value) error {
	const howToReject = "to reject the request, return new Response(null, { status: 403 })"

	switch {
	case f.scope.info.IsGuard:
		return errors.New(
			"a guard must return a Response to reject the request, or nothing to accept it; got " + native.TypeName(v),
		)
	case fetch.IsRequest(v):
		return &js.TypeError{Message: "requestModifier returned a Request, which has no effect: " +
			"set path, query, host or headers of ctx.request()"}
	case looksLikeRejection(v):
		return &js.TypeError{
			Message: "requestModifier returned " + native.TypeName(v) + ", which is not a Response: " + howToReject,
		}
	case v.SameAs(f.cache.rt.ToValue(false)): // also the value of condition && edit(), so it must not fail
		js.WarnOnce(f.vm, "requestModifier returned false, so the request continues: "+howToReject)
	}
	return nil
}

// checkReturnedContent checks a result of responseModifier that [frame.looksLikeContent], but has replaced no body.
func (up *upstreamResponse) checkReturnedContent(f *frame, v goja.Value) error {
	// Edited headers do not excuse a hook that has read the body, because it probably returns the new one.
	editsOnlyHeaders := f.upstreamHeaders != nil && f.upstreamHeaders.Edited && !up.bodyWasRead
	changed := up.wasSetByScript(up.resp.StatusCode) || editsOnlyHeaders
	// As in upstream.status = 200, if that was the status already.
	isCurrentStatus := v.SameAs(f.cache.rt.ToValue(up.resp.StatusCode))

	// As in (ctx) => addDocument(entry), for an audit log.
	isReceipt := js.IsReceipt(f.vm, v)

	if changed || isCurrentStatus || isReceipt || f.scope.headerWritten {
		return nil
	}
	return &js.TypeError{Message: "responseModifier returned " + native.TypeName(v) +
		", which is not a Response: call upstream.writeJson(…) or writeBody(…), or return a Response or nothing"}
}

// looksLikeContent reports whether a hook may have returned v as a body or a status.
func (f *frame) looksLikeContent(v goja.Value) bool {
	if obj, ok := v.(*goja.Object); ok {
		_, isHeaders := native.GoData[*headers.View](obj)
		return obj != f.ctxObj && obj != f.upstreamObj && !isHeaders // returning these passes them on, as in a chain
	}
	return (goja.IsString(v) || goja.IsNumber(v)) && v.ToBoolean()
}

// looksLikeRejection reports whether v is an Error, or an object such as { status: 403 }.
func looksLikeRejection(v goja.Value) bool {
	obj, ok := v.(*goja.Object)
	if !ok {
		return false
	}

	refuses := func(status goja.Value) bool {
		return goja.IsNumber(status) && status.ToInteger() >= http.StatusMultipleChoices
	}
	return obj.ClassName() == "Error" || refuses(obj.Get("status")) || refuses(obj.Get("statusCode"))
}
