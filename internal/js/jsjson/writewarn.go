package jsjson

import (
	"reflect"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// This file warns of the objects that JSON cannot represent, and that JSON.stringify writes without complaint.

const (
	lostCollection = "a Promise, Map or Set becomes {} in JSON: await it, or convert it to an array"
	lostBytes      = "an ArrayBuffer, DataView or Blob becomes {} in JSON, and a typed array becomes a plain object: " +
		"convert the bytes to a string, such as base64"
)

// warnIfTypeIsLost warns of the objects that their class and export type identify.
func (w *writer) warnIfTypeIsLost(class string, exportType reflect.Type) {
	switch {
	case class == "Array", exportType == nil: // an array has the same export type as a Set
	case exportType == jsval.PromiseType, exportType == jsval.MapType, exportType == jsval.SetType:
		w.codec.host.Warn(lostCollection)
	case exportType == jsval.ArrayBufferType, isTypedArray(exportType):
		w.codec.host.Warn(lostBytes)
	}
}

// isTypedArray reports whether an export type is a slice of numbers. The caller has excluded arrays.
func isTypedArray(exportType reflect.Type) bool {
	if exportType.Kind() != reflect.Slice {
		return false
	}

	// The integer and floating-point kinds are consecutive.
	element := exportType.Elem().Kind()
	return element >= reflect.Int && element <= reflect.Float64
}

// warnIfBytesAreHidden warns of a DataView or Blob. Only its tag tells it from an ordinary object. To spare most
// objects that lookup, call this only for one that was written as {}.
func (w *writer) warnIfBytesAreHidden(obj *goja.Object) {
	if obj.ExportType() == jsval.ProxyType { // the lookup would call a trap
		return
	}

	tag, isString := obj.GetSymbol(goja.SymToStringTag).(goja.String)
	if !isString {
		return
	}

	switch tag.String() {
	case "DataView", "Blob", "File":
		w.codec.host.Warn(lostBytes)
	}
}
