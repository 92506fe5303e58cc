package when

import "testing"

func TestNeverHolds(t *testing.T) {
	for source, want := range map[string]bool{
		`path('admin/*')`:                     true,
		`path('admin/*', '^/internal')`:       true,
		`path('admin/*') && method('POST')`:   true,
		`path('admin/*') || host('a.test:1')`: true,
		`host('https://a.test')`:              true,
		`{path}.startsWith('admin')`:          true,
		`'admin' == {path}`:                   true,
		`{method} in ['post', 'put']`:         true,
		`{header.Host} == 'a.test'`:           true,
		`!({method} != 'delete')`:             true,

		``:                                  false,
		`false`:                             false,
		`path(`:                             false,
		`path('*.php')`:                     false,
		`path('/admin/*', 'admin/*')`:       false,
		`path('admin/*') || method('POST')`: false,
		`!path('public/*')`:                 false,
		`host('a.test', 'a.test:8443')`:     false,
		`method('post')`:                    false,
		`{method} != 'get'`:                 false,
		`{method} in ['DELETE', 'delete']`:  false,
		`{path}.endsWith('admin')`:          false,
		`{path} == {query.next}`:            false,
		`'admin' in {path}`:                 false,
		`{header.Host} == ''`:               false,
	} {
		if advice, got := NeverHolds(source); got != want || (advice != "") != want {
			t.Errorf("NeverHolds(%s) = %q, %t, want %t", source, advice, got, want)
		}
	}
}
