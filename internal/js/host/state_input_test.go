package host_test

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
)

func TestStateHonorsInputOrThrows(t *testing.T) {
	const doc = `const doc = { id: "1", collection: "shared", data: 2 };`
	refused := func(call, message string) hosttest.Case {
		return hosttest.Case{Code: doc + "await " + call, Err: "TypeError: " + message}
	}

	newWorld(t).host("a").Run(t, map[string]hosttest.Case{
		"a condition in the document": {
			Code: doc + `const taken = await refused(addDocument({ ...doc, ifVersion: 0 }));
				const stale = await refused(deleteDocument({ ...doc, ifVersion: 999 }));
				return [taken[1], stale[1], (await getDocument("1", "shared")).data]`,
			Want: `["precondition_failed","precondition_failed","of a"]`,
		},
		"harmless extras": {
			Code: doc + `const extras = { id: "extras", ID: 1, title: "a", ttl: 5, expiresAt: null, ifVersion: 0 };
				const stored = await addDocument({ ...doc, ...extras }, { ifVersion: 0, signal: undefined });
				await deleteDocument({ ...stored, delete: true, ttl: 5 });
				return getDocument("extras", "shared")`,
			Want: `null`,
		},
		"two conditions": refused(
			`addDocument({ ...doc, ifVersion: 1 }, { ifVersion: 2 })`,
			"addDocument: ifVersion is 1 in the document, but 2 in the options: remove one",
		),
		"a misspelled option": refused(
			`addDocument(doc, { ifversion: 0 })`, "addDocument: unknown option ifversion; did you mean ifVersion?",
		),
		"a misspelled property": refused(
			`changeDocuments([{ ...doc, if_version: 0 }])`,
			"changeDocuments: unknown property if_version; did you mean ifVersion?",
		),
		"another expiry": refused(
			`addDocument({ ...doc, expirationTtl: 60 })`,
			"addDocument: unknown property expirationTtl: set expiresAt to a Date",
		),
		"a deletion": refused(
			`addDocument({ ...doc, delete: true })`,
			"addDocument: cannot delete a document: call deleteDocument or changeDocuments",
		),
		"options of a transaction": refused(
			`changeDocuments([doc], { ifVersion: 0 })`, "changeDocuments: unknown option ifVersion; there are none",
		),
		"a prefix": refused(
			`getDocuments({ collection: "shared", prefix: "a" })`,
			"getDocuments: cannot select by prefix or after: call listDocuments",
		),
		"a misspelled schema": refused(
			`addCollection({ name: "c", shema: {} })`, "addCollection: unknown option shema; did you mean schema?",
		),
		"bytes": refused(
			`addDocument({ ...doc, data: { logo: new Uint8Array(2) } })`,
			"addDocument: the typed array in the property logo cannot be kept as JSON: "+
				"convert the bytes to a string, such as base64",
		),
	})
}

func TestCacheKeepsValueOrThrows(t *testing.T) {
	cases := map[string]hosttest.Case{
		"bytes": {
			Code: `const { buffer } = new Uint8Array([0, 1, 2]);
				setCache("buffer", buffer);
				setCache("view", new Uint8Array(buffer, 1));
				new Uint8Array(getCache("buffer")).fill(9);
				const computed = await getOrSetCache("computed", () => buffer);
				return [getCache("buffer"), getCache("view"), computed, await getOrSetCache("computed", () => 1)]
					.map((v) => v.constructor.name + new Uint8Array(v))`,
			Want: `["ArrayBuffer0,1,2","Uint8Array1,2","ArrayBuffer0,1,2","ArrayBuffer0,1,2"]`,
		},
		"harmless values": {
			Code: `const convertible = Object.assign(new Set(), { toJSON: () => 1 });
				setCache("a", [{}, Object.create(null), new Proxy({}, {}), convertible]);
				return getCache("a")`,
			Want: `[{},{},{},1]`,
		},
		"an unknown option": {
			Code: `setCache("a", 1, { expirationTtl: 60 })`,
			Err:  "TypeError: setCache: unknown option expirationTtl; available: ttl, shared",
		},
	}

	const asPlain = "convert it to a string or a plain object"
	for _, tt := range []struct{ value, class, remedy string }{
		{`Promise.resolve(1)`, "Promise", "await it"},
		{`new Map()`, "Map", "convert it to an array"},
		{`new DataView(new ArrayBuffer(2))`, "DataView", "convert the bytes to a string, such as base64"},
		{`new WeakMap()`, "WeakMap", asPlain},
		{`new Error("a")`, "Error", asPlain},
		{`/a/`, "RegExp", asPlain},
	} {
		cases[tt.class] = hosttest.Case{
			Code: `setCache("a", [` + tt.value + `])`,
			Err:  "TypeError: setCache: the " + tt.class + " at index 0 cannot be kept as JSON: " + tt.remedy,
		}
	}

	host := newStorageHost(storage.New(), "ns")
	host.Prelude += `import { getOrSetCache } from "dgate/storage";`
	host.Run(t, cases)
}
