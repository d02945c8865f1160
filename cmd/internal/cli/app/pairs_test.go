package app

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/configs"
)

func TestEveryKeyBeginsAPair(t *testing.T) {
	t.Parallel()
	for _, key := range configs.Keys() {
		if got := splitPairs("super.users=User:a," + key.Name + "=1"); len(got) != 2 {
			t.Errorf("got %q, want two pairs", got)
		}
	}
}

func TestPairs(t *testing.T) {
	tests := []struct {
		texts []string
		want  map[string]string // nil: an error
	}{
		{[]string{"a=1"}, map[string]string{"a": "1"}},
		{[]string{"a=1", "b=2"}, map[string]string{"a": "1", "b": "2"}},
		{[]string{"a=1,b=2"}, map[string]string{"a": "1", "b": "2"}},
		{[]string{"cleanup.policy=compact,delete"}, map[string]string{"cleanup.policy": "compact,delete"}},
		{[]string{"a=x,y,b=z"}, map[string]string{"a": "x,y", "b": "z"}},
		{[]string{"super.users=User:CN=a,O=b;User:cn=c, dc=d,1.2.840=#16,listeners=A://:1,B://:2, num.partitons=3"},
			map[string]string{"super.users": "User:CN=a,O=b;User:cn=c, dc=d,1.2.840=#16", "listeners": "A://:1,B://:2", "num.partitons": "3"}},
		{[]string{"mapping.rules=RULE:^CN=([^,=]*),.*O=b$/$1/,RULE:OU=a/b/"}, map[string]string{"mapping.rules": "RULE:^CN=([^,=]*),.*O=b$/$1/,RULE:OU=a/b/"}},
		{[]string{"producer_byte_rate=1,consumer_byte_rate=2"}, map[string]string{"producer_byte_rate": "1", "consumer_byte_rate": "2"}},
		{[]string{"a="}, map[string]string{"a": ""}},
		{[]string{"a=b=c"}, map[string]string{"a": "b=c"}},
		{[]string{"a=1", "a=2"}, nil},
		{[]string{"a=1,a=2"}, nil},
		{[]string{"a"}, nil},
		{[]string{"=1"}, nil},
		{[]string{""}, nil},
	}
	for _, test := range tests {
		var p Pairs
		var err error
		for _, text := range test.texts {
			if err == nil {
				err = p.Set(text)
			}
		}
		if test.want == nil {
			if err == nil {
				t.Errorf("%q: no error", test.texts)
			}
			continue
		}
		if diff := cmp.Diff(test.want, p.Values); err != nil || diff != "" {
			t.Errorf("%q: %v\n%s", test.texts, err, diff)
		}
	}
}
