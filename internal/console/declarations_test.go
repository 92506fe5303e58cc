package console

import (
	"encoding/json"
	"slices"
	"testing"
)

func TestDeclarations(t *testing.T) {
	data, err := declarationsJSON()
	if err != nil {
		t.Fatal(err)
	}

	var all declarations
	if err := json.Unmarshal(data, &all); err != nil {
		t.Fatal(err)
	}
	has := func(list []declared, name, text string) {
		t.Helper()
		for _, d := range list {
			if d.Name == name {
				if d.Text != text {
					t.Errorf("%s is declared as %q, want %q", name, d.Text, text)
				}
				if d.Help == "" {
					t.Errorf("%s is declared without help, want a description", name)
				}
				return
			}
		}
		t.Errorf("%s is not declared", name)
	}

	has(all.Types["Context"].Members, "pathParam", "(name: string): string")
	has(all.Types["Context"].Members, "request", ": (() => IncomingRequest) & RequestFields & FetchRequest")
	has(
		all.Modules["dgate/state"],
		"getDocument",
		"<T = any>(id: string, collection: string, options?: ReadOptions | null): Promise<Document<T> | null>",
	)

	has(all.Hooks, "requestHandler", "(ctx: Context) => MaybePromise<void | Response | OutgoingResponse>")
	has(all.Hooks, "upstreamMessage", "(ctx: MessageContext, message: Message) => MaybePromise<void>")
	if slices.ContainsFunc(all.Hooks, func(d declared) bool { return d.Name == "messageHook" }) {
		t.Error("the hooks include messageHook, want only names that a module can export")
	}

	if got := all.Types["IncomingRequest"].Extends; !slices.Contains(got, "FetchRequest") {
		t.Errorf("IncomingRequest extends %v, want FetchRequest among them", got)
	}
	if len(all.Globals) == 0 {
		t.Error("no globals are declared, want some")
	}
	t.Logf("%d bytes", len(data))
}
