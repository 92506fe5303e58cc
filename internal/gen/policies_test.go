package main

import "testing"

// TestPoliciesAreExplained finds options whose type the TypeScript declarations lack.
func TestPoliciesAreExplained(t *testing.T) {
	t.Chdir("../..")
	all, err := loadPolicies()
	if err != nil {
		t.Fatal(err)
	}

	for _, p := range all {
		if p.Help == "" || p.Example == "" {
			t.Errorf("%s lacks a comment or an example", p.Name)
		}
		for _, o := range p.Options {
			if o.Help == "" || optionTypes[o.Type] == "" {
				t.Errorf("%s: the option %s lacks a comment, or its type %q is not known", p.Name, o.Name, o.Type)
			}
		}
	}
}
