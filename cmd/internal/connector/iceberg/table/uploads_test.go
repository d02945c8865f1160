package table

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/archive/store/storetest"
)

func TestSmallFilesAreUploadedSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds, refusedName = 3, "refused"
		to := new(storetest.Memory)
		to.Inject(func(_ context.Context, _, name string, serve func() error) error {
			time.Sleep(time.Second)
			if name == refusedName {
				return errKilled
			}
			return serve()
		})

		var u uploads
		began := time.Now()
		for i := range rounds * parallelUploads {
			must(t, u.start(t.Context(), to, fmt.Sprint(i), []byte("rows")))
		}
		must(t, u.wait())
		if took := time.Since(began); took != rounds*time.Second {
			t.Errorf("the uploads took %v, want %d s", took, rounds)
		}

		must(t, u.start(t.Context(), to, refusedName, []byte("rows")))
		if err := u.wait(); !errors.Is(err, errKilled) {
			t.Errorf("got %v, want the error of the upload", err)
		}
	})
}
