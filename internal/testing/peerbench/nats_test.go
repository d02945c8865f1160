package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSetupRepeatsARequestWithoutAResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		requests := 0
		err := retrySetup(ctx, func(ctx context.Context) error {
			requests++
			if requests == 1 {
				<-ctx.Done()
			}
			return ctx.Err()
		})

		if err != nil || requests != 2 {
			t.Errorf("got %v after %d requests, want success with the second", err, requests)
		}
	})
}
