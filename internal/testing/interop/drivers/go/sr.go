package main

import (
	"context"
	"encoding/json"
	"os"
	"slices"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// srJob is the input of franz-go's package sr; serializers_test.go describes the protocol. That
// package has the registry's client and the prefix, and leaves the payload to other libraries.
type srJob struct {
	URL                   string
	Topic, Schema, Import string
	Type                  sr.SchemaType
	Descriptors           []byte
	Value                 any
	Records               []serialized

	header sr.ConfluentHeader
}

type serialized struct{ Value []byte }

func runSR(verb string) {
	var j srJob
	check(json.NewDecoder(os.Stdin).Decode(&j))
	run := map[string]func(context.Context, *sr.Client) []any{"write": j.write, "read": j.read, "admin": j.admin}[verb]
	check(json.NewEncoder(os.Stdout).Encode(run(context.Background(), must(sr.NewClient(sr.URLs(j.URL))))))
}

func (j *srJob) message(index int) proto.Message {
	var set descriptorpb.FileDescriptorSet
	check(proto.Unmarshal(j.Descriptors, &set))
	file := must(must(protodesc.NewFiles(&set)).FindFileByPath("shop/order.proto"))
	return dynamicpb.NewMessage(file.Messages().Get(index))
}

func (j *srJob) write(ctx context.Context, c *sr.Client) []any {
	schema, payload := sr.Schema{Schema: j.Schema, Type: j.Type}, must(json.Marshal(j.Value))
	var index []int
	switch j.Type {
	case sr.TypeAvro:
		payload = must(must(avro.Parse(j.Schema)).Encode(j.Value))
	case sr.TypeProtobuf:
		imported := must(c.CreateSchema(ctx, "shop/price.proto", sr.Schema{Schema: j.Import, Type: j.Type}))
		schema.References = []sr.SchemaReference{{Name: imported.Subject, Subject: imported.Subject, Version: imported.Version}}
		order := j.message(1)
		check(protojson.Unmarshal(payload, order))
		index, payload = []int{1}, must(proto.Marshal(order))
	}
	id := must(c.CreateSchema(ctx, j.Topic+"-value", schema)).ID
	return []any{serialized{append(must(j.header.AppendEncode(nil, id, index)), payload...)}}
}

func (j *srJob) read(ctx context.Context, c *sr.Client) (values []any) {
	for _, r := range j.Records {
		id, payload, err := j.header.DecodeID(r.Value)
		check(err)
		var value any
		switch schema := must(c.SchemaByID(ctx, id)); schema.Type {
		case sr.TypeAvro:
			must(must(avro.Parse(schema.Schema)).Decode(payload, &value))
		case sr.TypeJSON:
			value = json.RawMessage(payload)
		case sr.TypeProtobuf:
			index, payload, err := j.header.DecodeIndex(payload, 1)
			check(err)
			message := j.message(index[0])
			check(proto.Unmarshal(payload, message))
			value = json.RawMessage(must(protojson.Marshal(message)))
		}
		values = append(values, value)
	}
	return values
}

func (j *srJob) admin(ctx context.Context, c *sr.Client) []any {
	subject, other := j.Topic, sr.Schema{Schema: `"string"`}
	listed := func() bool { return slices.Contains(must(c.Subjects(ctx)), subject) }
	level := func(r []sr.CompatibilityResult) any { return must(r[0].Level, r[0].Err) }
	must(c.CreateSchema(ctx, subject, sr.Schema{Schema: `"int"`}))
	said := []any{level(c.Compatibility(ctx)), must(c.CheckCompatibility(ctx, subject, -1, other)).Is}
	level(c.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, subject))
	must(c.CreateSchema(ctx, subject, other))
	said = append(said, level(c.Compatibility(ctx, subject)), must(c.SubjectVersions(ctx, subject)), listed())
	check(c.DeleteSchema(ctx, subject, 1, sr.SoftDelete))
	return append(said, must(c.DeleteSubject(ctx, subject, sr.SoftDelete)), must(c.DeleteSubject(ctx, subject, sr.HardDelete)), listed())
}
