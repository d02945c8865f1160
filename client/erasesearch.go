package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/ops/scan"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rules/typedkey"
)

var errKeyHasSchema = errors.New("its keys name a schema: set DecodeKey, or use millrace erase")

// specSearch is the erasure.Search of an [ErasureSpec].
type specSearch struct {
	spec ErasureSpec
	// Coverage has the topics with a key that could not be decoded.
	scan.Coverage
}

func (s *specSearch) HasCondition() bool { return s.spec.Match != nil }

func (s *specSearch) Match(_ context.Context, r *Record) (bool, error) {
	isMatch, err := s.spec.Match(r)
	if err != nil {
		return false, fmt.Errorf("the function Match fails at %s/%d/%d: %w", r.Topic, r.Partition, r.Offset, err)
	}
	return isMatch, nil
}

// DecodeKey takes any key that looks like it for one with a schema. The cluster's registry cannot rule that out,
// since the program may use another.
func (s *specSearch) DecodeKey(_ context.Context, r *Record) *typedkey.Decoded {
	if _, _, err := schemas.Split(schemas.Key.In(r)); err != nil || r.Key == nil {
		return nil
	}

	if s.spec.DecodeKey == nil {
		s.MarkUnfinished(r.Topic, errKeyHasSchema)
		return nil
	}

	key, err := s.spec.DecodeKey(r)
	if err != nil {
		s.MarkUnfinished(r.Topic, fmt.Errorf("the function DecodeKey fails at %s/%d/%d: %w", r.Topic, r.Partition, r.Offset, err))
		return nil
	}

	decoded := &typedkey.Decoded{Text: []byte(key)}
	if typedkey.IsJSON(decoded.Text) {
		decoded.JSON = decoded.Text
	}
	return decoded
}
