package client

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/ops/erasure"
)

// Erasure describes one that has begun. The cluster has only hashes of its keys.
type Erasure struct {
	// Number is what [Admin.Erase] has returned.
	Number uint64
	// Time is when it began.
	Time time.Time
	// Topics are those of its topics that the user may read, sorted.
	Topics []string
	// KeyForms is the most stored forms of keys that one of its topics loses. A key may have several.
	KeyForms int
	// Offsets counts the records that it names one by one.
	Offsets int
}

// ErasureStatus says where an erasure's records may still be.
type ErasureStatus struct {
	// Erasure is the one that it is about.
	Erasure
	// Clean says that none of Places has the records.
	Clean bool
	// Places are the rows of "millrace erase status".
	Places []ErasurePlace
	// NotReached names in words what may have the records, and what the erasure does not change.
	NotReached []string
}

// ErasurePlace is the state of something that has held an erasure's records.
type ErasurePlace struct {
	// Name is such as "replicas" or "archive".
	Name string
	// Progress is "pending", "clean", or "expiring" for a place that keeps older states until they expire.
	Progress string
	// State says the same in words, with the reason or the date.
	State string
}

// Erasures lists those of the topics that the user may read, oldest first.
func (a *Admin) Erasures(ctx context.Context) ([]Erasure, error) {
	listed, err := a.client.eraser().List(ctx)
	if err != nil {
		return nil, erasureError("erasures", err)
	}

	var all []Erasure
	for _, l := range listed {
		all = append(all, erasureOf(l))
	}
	return all, nil
}

func erasureOf(l erasure.Listed) Erasure {
	return Erasure{Number: l.Erasure, Time: l.Time, Topics: l.Topics, KeyForms: l.KeyForms, Offsets: l.Offsets}
}

// ErasureStatus asks every broker how far it has come with an erasure. One that is away is not clean. It needs Read
// on each of the erasure's topics.
func (a *Admin) ErasureStatus(ctx context.Context, number uint64) (ErasureStatus, error) {
	status, err := a.client.eraser().Status(ctx, number)
	if err != nil {
		return ErasureStatus{}, erasureError("ask for an erasure's status", err)
	}
	return a.describeErasure(ctx, number, status)
}

// AwaitErasure returns an erasure's status once the cluster has nothing left to do for it. Check its Clean: the call
// waits neither for older states to expire, nor for an operator to remove files.
func (a *Admin) AwaitErasure(ctx context.Context, number uint64) (ErasureStatus, error) {
	status, err := a.client.eraser().Await(ctx, number, func(string) {})
	if err != nil {
		return ErasureStatus{}, erasureError("await an erasure", err)
	}
	return a.describeErasure(ctx, number, status)
}

func (a *Admin) describeErasure(ctx context.Context, number uint64, status erasure.Status) (ErasureStatus, error) {
	report, err := a.client.eraser().Report(ctx, number, status)
	if err != nil {
		return ErasureStatus{}, erasureError("describe an erasure", err)
	}

	described := ErasureStatus{Erasure: erasureOf(report.Listed), Clean: report.Clean, NotReached: report.NotReached}
	for _, place := range report.Places() {
		described.Places = append(described.Places, ErasurePlace{Name: place.Name, Progress: string(place.Progress), State: place.State})
	}
	return described, nil
}
