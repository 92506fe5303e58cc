package jsjson

import (
	"reflect"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// This file refuses the objects whose content JSON.stringify drops without complaint; see [WriteOptions.KeptBy].

// refuseLossyType throws for the objects that their export type identifies.
func (w *writer) refuseLossyType(obj *goja.Object, key jsonKey) {
	switch exportType := obj.ExportType(); {
	case obj.ClassName() == "Array", exportType == nil: // an array has the same export type as a Set
	case exportType == jsval.PromiseType:
		w.throwLoss("Promise", key)
	case exportType == jsval.MapType:
		w.throwLoss("Map", key)
	case exportType == jsval.SetType:
		w.throwLoss("Set", key)
	case isTypedArray(exportType):
		w.throwLoss(typedArray, key)
	}
}

const typedArray = "typed array"

// isTypedArray reports whether an export type is a slice of numbers. The caller has excluded arrays.
func isTypedArray(exportType reflect.Type) bool {
	if exportType.Kind() != reflect.Slice {
		return false
	}

	// The integer and floating-point kinds are consecutive.
	element := exportType.Elem().Kind()
	return element >= reflect.Int && element <= reflect.Float64
}

// refuseHiddenContent throws for an instance of a built-in class that keeps its content outside its properties, such as
// Blob. To spare most objects the lookup, call this only for one that was written as {}.
func (w *writer) refuseHiddenContent(obj *goja.Object, key jsonKey) {
	if obj.ExportType() == jsval.ProxyType { // the lookup would call a trap
		return
	}

	class := obj.ClassName()
	if class == "Error" || class == "RegExp" {
		w.throwLoss(class, key)
	}

	// goja reports the class Object for every class that is newer than ES5.
	tag, isString := obj.GetSymbol(goja.SymToStringTag).(goja.String)
	if isString && tag.String() != "Headers" { // headers are written as properties, so these are just empty
		w.throwLoss(tag.String(), key)
	}
}

// throwLoss throws the error for a value of the given class, which is found under key.
func (w *writer) throwLoss(class string, key jsonKey) {
	place := ""
	switch {
	case key.index >= 0:
		place = " at index " + key.value(w.codec).String()
	case key.name != "":
		place = " in the property " + key.name
	}
	w.codec.host.ThrowType("%s: the %s%.100s cannot be kept as JSON: %s", w.keptBy, class, place, remedyFor(class))
}

// remedyFor says how to keep a value of the given class.
func remedyFor(class string) string {
	switch class {
	case "Promise":
		return "await it"
	case "Map", "Set":
		return "convert it to an array"
	case "ArrayBuffer", "DataView", "Blob", "File", typedArray:
		return "convert the bytes to a string, such as base64"
	}
	return "convert it to a string or a plain object"
}
