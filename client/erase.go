package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/rules"
)

// What went wrong with an erasure, to be tested with errors.Is. The error's text says what was changed before it.
var (
	// ErrErasureRefused: the request cannot be carried out safely. The text has the remedy.
	ErrErasureRefused = errors.New("the erasure is refused")
	// ErrErasureIncomplete: some records could not be read or judged, so chosen ones may have been overlooked.
	ErrErasureIncomplete = errors.New("the erasure's search is incomplete")
	// ErrErasedKeyChanged: a key of a keyed or compacted topic was written after the plan had read it. Stop what
	// writes that key, and erase again.
	ErrErasedKeyChanged = erasure.ErrChanged
	// ErrUnknownErasure: no erasure has that number.
	ErrUnknownErasure = erasure.ErrUnknownErasure
)

// ErasureSpec chooses records over all time, in one of three ways: by Keys, by Records, or by Match.
type ErasureSpec struct {
	// Topics are names, or globs such as "shop.*". Each must match a topic. With Records they may be missing.
	Topics []string

	// Keys choose every earlier record with one of these keys. As in "millrace erase", a whole number also stands
	// for its eight bytes, 0x and hex digits for those bytes, and a JSON object or array for all its spellings.
	Keys []string
	// DecodeKey returns the key of a record in the form of Keys, such as with the Decode of a codec from package
	// schema. It gets only the records whose key names a schema. Without it, such a record fails an erasure by Keys.
	// For binary keys that only begin like a schema's id, return "".
	DecodeKey func(*Record) (string, error)

	// Records choose exactly these.
	Records []RecordPlace
	// Match chooses the records for which it returns true. It gets them as they are stored, one at a time, also
	// tombstones and aborted, uncommitted and scheduled ones. It must not keep or change them. Its error fails the plan.
	Match func(*Record) (bool, error)
	// WholeKeys lets Records and Match choose in a keyed or compacted topic, where a key is only erased whole.
	WholeKeys bool
}

// RecordPlace names a record.
type RecordPlace struct {
	// Topic is the topic's name.
	Topic string
	// Partition is the partition that holds the record.
	Partition int32
	// Offset is the record's offset there.
	Offset int64
}

// ErasurePlan is what an [ErasureSpec] chooses. One goroutine at a time may use it.
type ErasurePlan struct {
	// Topics are those with chosen records: first those of the spec, and then those with copies, such as dead letters.
	Topics []ErasedTopic
	// KeysNotFound are indexes in the spec's Keys. They are erased all the same, since older copies may have them.
	KeysNotFound []int
	// Unreadable are the other topics that the user may not read. They were not searched for dead letters.
	Unreadable []string

	plan    *erasure.Plan
	isSpent bool
}

// ErasedTopic is what an erasure does to one topic.
type ErasedTopic struct {
	// Name is the topic's name.
	Name string
	// Records counts those that it loses.
	Records int
	// Tombstones counts the keys that get one.
	Tombstones int
	// Cancels counts the pending records that a schedule loses.
	Cancels int
	// Note says in words what else happens to the topic, or why it is in the plan. It may be empty.
	Note string
}

// Erase removes the chosen records for good, with their scheduled copies, retries and dead letters. No offset changes,
// and later records stay. It needs Read, Alter and Delete on each topic, and Write for tombstones.
//
// It is [Admin.PlanErasure] and [ErasurePlan.Begin] in one call, and returns as Begin does.
func (a *Admin) Erase(ctx context.Context, spec ErasureSpec) (number uint64, err error) {
	plan, err := a.PlanErasure(ctx, spec)
	if err != nil {
		return 0, err
	}
	return plan.Begin(ctx)
}

// PlanErasure reads the topics whole, and checks that all chosen records can be erased. It changes nothing.
func (a *Admin) PlanErasure(ctx context.Context, spec ErasureSpec) (*ErasurePlan, error) {
	const what = "plan an erasure"

	globs, err := rules.ParseTopicGlobs(spec.Topics)
	if err != nil {
		return nil, erasureError(what, &erasure.RefusedError{Reason: err.Error(), Hint: rules.GlobHint})
	}

	request := erasure.Request{Globs: globs, Keys: spec.Keys, WholeKeys: spec.WholeKeys, Search: &specSearch{spec: spec}}
	for _, place := range spec.Records {
		request.Records = append(request.Records, erasure.Place(place))
	}

	plan, err := a.client.eraser().Plan(ctx, request)
	if err != nil {
		return nil, erasureError(what, err)
	}

	shown := &ErasurePlan{KeysNotFound: plan.KeysNotFound(), Unreadable: plan.Unreadable(), plan: plan}
	for _, part := range plan.Parts() {
		topic := ErasedTopic{Name: part.Topic, Records: part.Records, Tombstones: part.Tombstones, Cancels: part.Cancels, Note: part.Note()}
		shown.Topics = append(shown.Topics, topic)
	}
	return shown, nil
}

// Begin erases what the plan has found, which cannot be undone, and returns the erasure's number. That is 0 if there
// was nothing to erase.
//
// It returns once the leaders are clean, and the dead letters that were written until then are covered too. An open
// transaction delays that. The cluster does the rest by itself: see [Admin.AwaitErasure].
//
// After an error the erasure may be partial, also if it has a number. With Keys, a new plan finds what is left.
// The status of the first is clean only after "millrace erase finish".
// A plan can begin only once.
func (p *ErasurePlan) Begin(ctx context.Context) (number uint64, err error) {
	if p.isSpent {
		return 0, erasureError("erase", &erasure.RefusedError{Reason: "this plan was used before", Hint: "make a new one"})
	}
	p.isSpent = true

	if p.plan.IsEmpty() {
		return 0, nil
	}

	err = p.plan.CarryOut(ctx, func(erasure.Done, string) {})
	done := p.plan.Done
	if err == nil {
		return done.Erasure, nil
	}

	if done.Uncertain != "" {
		err = outcomeUnknown(err)
	}
	return done.Erasure, fmt.Errorf("%w; %s", erasureError("erase", err), done)
}

func (c *Client) eraser() *erasure.Eraser {
	return &erasure.Eraser{Cluster: ops.KgoTransport(c.Kgo()), Timeout: retryLimit}
}

// erasureFailure keeps the text of an error, and also matches those of this package that it stands for.
type erasureFailure struct {
	text   string
	causes []error
}

func (e *erasureFailure) Error() string   { return e.text }
func (e *erasureFailure) Unwrap() []error { return e.causes }

// erasureError gives an error of package erasure this package's types, and adds its remedy.
func erasureError(what string, err error) error {
	failure := &erasureFailure{text: what + ": " + err.Error(), causes: []error{Typed(err), err}}

	if refused, ok := errors.AsType[*erasure.RefusedError](err); ok {
		remedy := refused.Hint
		if refused.NeedsWholeKeys {
			remedy = "set WholeKeys, which erases all records with those keys there"
		}
		failure.text += "; " + remedy
		failure.causes = append(failure.causes, ErrErasureRefused)
	}

	if incomplete, ok := errors.AsType[*erasure.IncompleteError](err); ok {
		failure.causes = append(failure.causes, ErrErasureIncomplete)
		if len(incomplete.Denied) > 0 {
			failure.causes = append(failure.causes, Typed(kerr.TopicAuthorizationFailed))
		}
	}

	if errors.As(err, new(*rules.UnmatchedGlobError)) {
		failure.causes = append(failure.causes, ErrUnknownTopic)
	}
	return failure
}
