package client_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/client/schema"
)

// eraseAndAwait erases, and demands that the cluster comes to be clean.
func eraseAndAwait(t *testing.T, admin *client.Admin, spec client.ErasureSpec) uint64 {
	t.Helper()
	number, err := admin.Erase(limited(t), spec)
	if err != nil {
		t.Fatal(err)
	}

	status, err := admin.AwaitErasure(limited(t), number)
	if err != nil || !status.Clean || status.Places[0].Progress != "clean" {
		t.Fatalf("the status is %+v, with the error %v", status, err)
	}
	return number
}

func wantErasureError(t *testing.T, err, want error, text string) {
	t.Helper()
	if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		t.Errorf("the error is %v, want %v with %q", err, want, text)
	}
}

func keyedRecord(topic, key, value string) *client.Record {
	return &client.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
}

func TestEraseByKeysPlacesAndAFunction(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t)
	admin := cluster.Client().Admin()
	cluster.CreateTopic("t", 1)
	cluster.SendRecords(keyedRecord("t", "a", "by key"), keyedRecord("t", "b", "by place"), keyedRecord("t", "c", "by function"), keyedRecord("t", "d", "stays"))

	byKey := client.ErasureSpec{Topics: []string{"t"}, Keys: []string{"absent", "a"}}
	plan, err := admin.PlanErasure(limited(t), byKey)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(plan.Topics, []client.ErasedTopic{{Name: "t", Records: 1}}) || !slices.Equal(plan.KeysNotFound, []int{0}) {
		t.Errorf("the plan is %+v", plan)
	}
	cluster.Expect("t", "by key", "by place", "by function", "stays")

	if _, err := plan.Begin(limited(t)); err != nil {
		t.Fatal(err)
	}
	_, err = plan.Begin(limited(t))
	wantErasureError(t, err, client.ErrErasureRefused, "used before")

	byFunction := client.ErasureSpec{Topics: []string{"t"}, Match: func(r *client.Record) (bool, error) {
		return bytes.Contains(r.Value, []byte("function")), nil
	}}
	eraseAndAwait(t, admin, client.ErasureSpec{Records: []client.RecordPlace{{Topic: "t", Offset: 1}}})
	eraseAndAwait(t, admin, byFunction)
	cluster.Expect("t", "stays")

	if number, err := admin.Erase(limited(t), byFunction); number != 0 || err != nil {
		t.Errorf("without a match the erasure is %d, with the error %v", number, err)
	}

	all, err := admin.Erasures(limited(t))
	if err != nil || len(all) != 3 || all[0].KeyForms != 2 || all[1].Offsets != 1 {
		t.Errorf("the erasures are %+v, with the error %v", all, err)
	}
}

func TestEraseNeverOverlooksAKeyWithASchema(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t)
	c := cluster.Client()
	cluster.CreateTopic("t", 1)

	keys, err := schema.JSONKey[string](limited(t), c, "t-key", `{"type":"string"}`)
	if err != nil {
		t.Fatal(err)
	}
	for _, customer := range [][2]string{{"c-7", "secret"}, {"c-8", "stays"}} {
		key, err := keys.Append(nil, customer[0])
		if err != nil {
			t.Fatal(err)
		}
		cluster.SendRecords(keyedRecord("t", string(key), customer[1]))
	}

	spec := client.ErasureSpec{Topics: []string{"t"}, Keys: []string{"c-7"}}
	_, err = c.Admin().Erase(limited(t), spec)
	wantErasureError(t, err, client.ErrErasureIncomplete, "set DecodeKey")

	spec.DecodeKey = func(*client.Record) (string, error) { return "", client.ErrCodecUnavailable }
	_, err = c.Admin().Erase(limited(t), spec)
	wantErasureError(t, err, client.ErrCodecUnavailable, "t/0/0")

	spec.DecodeKey = func(r *client.Record) (string, error) { return keys.Decode(r.Key) }
	if number := eraseAndAwait(t, c.Admin(), spec); number != 1 {
		t.Errorf("this is erasure %d, so one that failed has begun", number)
	}
	cluster.Expect("t", "stays")
}

func TestEraseSaysWhyNothingHasBegun(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Secure())
	admin := cluster.Client().Admin()
	cluster.CreateTopic("t", 1, "millrace.keyed=true")
	cluster.SendRecords(keyedRecord("t", "c-7", "shown"))

	topics := []string{"t"}
	keys := []string{"c-7"}
	all := func(*client.Record) (bool, error) { return true, nil }
	failing := func(*client.Record) (bool, error) { return true, context.Canceled }

	for text, c := range map[string]struct {
		spec client.ErasureSpec
		want error
	}{
		"every record":       {client.ErasureSpec{Topics: topics}, client.ErrErasureRefused},
		"no topic is named":  {client.ErasureSpec{Topics: []string{" "}, Keys: keys}, client.ErrErasureRefused},
		"is no glob":         {client.ErasureSpec{Topics: []string{"["}, Keys: keys}, client.ErrErasureRefused},
		"cannot be combined": {client.ErasureSpec{Topics: topics, Keys: keys, Match: all}, client.ErrErasureRefused},
		"set WholeKeys":      {client.ErasureSpec{Topics: topics, Match: all}, client.ErrErasureRefused},
		"no record at":       {client.ErasureSpec{Records: []client.RecordPlace{{Topic: "t", Partition: -1}}}, client.ErrErasureRefused},
		"Match fails at":     {client.ErasureSpec{Topics: topics, Match: failing, WholeKeys: true}, client.ErrErasureIncomplete},
		`matches "u"`:        {client.ErasureSpec{Topics: []string{"u"}, Keys: keys}, client.ErrUnknownTopic},
	} {
		_, err := admin.Erase(limited(t), c.spec)
		wantErasureError(t, err, c.want, text)
	}

	spec := client.ErasureSpec{Topics: topics, Keys: keys}
	for name, right := range map[string]millracetest.Right{"reader": millracetest.Consumes("t"), "writer": millracetest.Produces("t")} {
		_, err := cluster.Client(cluster.CreateUser(name, right).Login()).Admin().Erase(limited(t), spec)
		wantErasureError(t, err, client.ErrDenied, "plan an erasure")
	}

	plan, err := admin.PlanErasure(limited(t), spec)
	if err != nil {
		t.Fatal(err)
	}
	cluster.SendRecords(keyedRecord("t", "c-7", "later"))
	_, err = plan.Begin(limited(t))
	wantErasureError(t, err, client.ErrErasedKeyChanged, "nothing has begun")

	for _, number := range []uint64{0, 1} {
		_, err = admin.ErasureStatus(limited(t), number)
		wantErasureError(t, err, client.ErrUnknownErasure, "no erasure")
	}
}
