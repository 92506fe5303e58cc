package js

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func TestWarnsOfMisspelledHooks(t *testing.T) {
	engine := NewEngine(Options{
		Hooks:         []string{"requestModifier", "errorHandler", "fetchUpstream", "scheduled", "authenticate"},
		Aliases:       map[string]string{"fetchUpstream": "fetchUpstreamUrl"},
		LenientHooks:  []string{"scheduled"},
		ExplicitHooks: []string{"authenticate"},
	})
	besideHook := func(code string) Source { return ts("export function requestModifier() {}\n" + code) }
	bundle := bundled(t, `export * from "lib"`, map[string]string{
		"node_modules/lib/package.json": "{}",
		"node_modules/lib/index.js":     "export function requestModifier() {}\nexport function erorHandler() {}",
	})

	for name, tt := range map[string]struct {
		source Source
		want   string // the misspelled name, if any
	}{
		"missing letter":  {besideHook("export function erorHandler() {}"), "erorHandler"},
		"extra letter":    {besideHook("export const errorHanddler = async () => {}"), "errorHanddler"},
		"wrong letter":    {besideHook("export const a = 1, errorHandlar = () => {}"), "errorHandlar"},
		"swapped letters": {besideHook("const f = () => {}; export { f as errorHanlder }"), "errorHanlder"},
		"case":            {besideHook("export function ErrorHandler() {}"), "ErrorHandler"},
		"snake case":      {besideHook("export function error_handler() {}"), "error_handler"},
		"alias":           {besideHook("export function fetchUpstreamURL() {}"), "fetchUpstreamURL"},
		"other module":    {besideHook(`export { page as erorHandler } from "./pages"`), "erorHandler"},
		"default export":  {ts("export default { requestModifier() {}, erorHandler() {} }"), "erorHandler"},
		"CommonJS":        {ts("exports.requestModifier = exports.erorHandler = () => {}"), "erorHandler"},
		"bundle":          {bundle, "erorHandler"},

		"hook is present":  {source: besideHook("export function requestModifiers() {}")},
		"alias is present": {source: ts("export const fetchUpstreamUrl = () => {}, fetchUpstreams = () => {}")},
		"ordinary words":   {source: besideHook("export const schedule = () => {}, authenticated = () => {}")},
		"two letters":      {source: besideHook("export function errHandler() {}")},
		"disabled":         {source: besideHook("export function _errorHandler() {}")},
		"not exported":     {source: besideHook("function erorHandler() {}")},
		"data":             {source: besideHook("export const errorHandlers = []")},
		"class":            {source: besideHook("export class ErrorHandler {}")},
		"type":             {source: besideHook("export type ErrorHandler = () => void")},
		"export of all":    {source: besideHook(`export * from "./pages"; let f: DGate.ErrorHandler`)},
		"library":          {source: ts("export function erorHandler() {}")},
	} {
		t.Run(name, func(t *testing.T) {
			warnings, err := engine.Check(t.Context(), tt.source, unhurried)
			if err != nil {
				t.Fatalf("checking the module: %v", err)
			}

			var names []string
			for _, warning := range warnings {
				if warning.Rule == lint.MisspelledHook || warning.IsDefect() {
					names = append(names, strings.Fields(warning.Message)[1]) // the name follows the file
				}
			}
			if diff := cmp.Diff(tt.want, strings.Join(names, " ")); diff != "" {
				t.Errorf("misspelled names (-want +got):\n%s", diff)
			}
		})
	}
}
