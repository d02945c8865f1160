package recordfilter

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Each form is nested in itself at @, and is either rejected or cheap. The test counts the
// allocations of the process, so it is not parallel.
func TestNestingStaysCheap(t *testing.T) {
	for _, form := range []string{
		`(@?:true)`, `(@?:1 in [1])`, `(@?:all([1], true))`, `(0<(@?1:0)<2)`, `((@?1:0) in 0..1)`, `((@?1:0) not in 0..1)`,
		`@.a`, `@?.a`, `value[@]`, `[@]`, `{a:@}`, `(@??1)`, `!@`, `(@==1)`, `@[:]`, `@.f()`, `trim(@)`, `max(@,1)`, `map(@,#)`,
		`sum([@,1])`, `reduce([@,1],#+#acc)`, `toJSON(@)`, `date(@)`, `get(@,1)`, `(count(value,@)>1)`, `@||key matches "x{999}y{999}"`,
	} {
		for depth, source := 1, "value"; len(source) < maxLength; depth++ {
			if source = strings.Replace(form, "@", source, 1); depth&(depth-1) != 0 {
				continue
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, _ = CompileRestricted(source+"!=nil", time.Now)
			f, err := Compile(source+"!=nil", time.Now)
			if err == nil {
				_, _ = f.Match(&kgo.Record{Value: []byte("[1]")})
			} else if depth <= 4 && errors.Is(err, errExpands) {
				t.Errorf("%s is rejected", source)
			}
			if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 64<<20 {
				t.Errorf("%s, %d deep, allocates %d MiB", form, depth, (after.TotalAlloc-before.TotalAlloc)>>20)
				break
			}
		}
	}
}

func TestLongExpressionsAreAccepted(t *testing.T) {
	t.Parallel()
	for _, term := range []string{`1<2<3||`, `value.a.b.c.d.e.f>1||`, `key matches "^a.*b"||`} {
		compile(t, strings.Repeat(term, maxLength/len(term)-1)+"true")
	}
}
