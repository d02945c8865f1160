//go:build interop

package interop

import (
	"context"
	"errors"
	"testing"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	sdk "github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/schema"
	"github.com/millrace/millrace/client/schema/avro"
	"github.com/millrace/millrace/client/schema/protobuf"
)

// runSDK does with the SDK's codecs what a serializer's driver does.
func runSDK(ctx context.Context, brokers []string, verb string, j schemaJob) ([]any, error) {
	c, err := sdk.Open(ctx, brokers)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if j.Type == "PROTOBUF" {
		codec, err := protobuf.Codec[protoOrder](ctx, c, j.Topic+"-value")
		if err != nil {
			return nil, err
		}
		return runCodec(ctx, codec, newProtoOrder(), verb, j)
	}
	newCodec := schema.JSON[map[string]any]
	if j.Type == "AVRO" {
		newCodec = avro.Codec[map[string]any]
	}
	codec, err := newCodec(ctx, c, j.Topic+"-value", j.Schema)
	if err != nil {
		return nil, err
	}
	return runCodec(ctx, codec, nil, verb, j)
}

func runCodec[T any](ctx context.Context, codec sdk.ValueCodec[T], value T, verb string, j schemaJob) (values []any, err error) {
	if verb == "write" {
		badValue := throughJSON(j.Value, &value)
		data, err := codec.Append(nil, value)
		return []any{serialized{Value: data}}, errors.Join(badValue, err)
	}
	for _, one := range j.Records {
		r := &sdk.Record{Value: one.Value}
		if one.GUID != nil {
			r.Headers = []sdk.Header{{Key: guidHeader, Value: one.GUID}}
		}
		if value, err = codec.(sdk.RecordDecoder[T]).DecodeRecord(ctx, r); err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

// compileOrder stands in for protoc: it gives the drivers' descriptors, and sets orderDescriptor.
func compileOrder(t *testing.T, text string) []byte {
	sources := protocompile.SourceAccessorFromMap(map[string]string{"shop/order.proto": text, "shop/price.proto": priceProto})
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: sources})}
	files, err := compiler.Compile(t.Context(), "google/protobuf/timestamp.proto", "shop/price.proto", "shop/order.proto")
	check(t, err)
	orderDescriptor = files[2].Messages().ByName("Order")
	var set descriptorpb.FileDescriptorSet
	for _, file := range files {
		set.File = append(set.File, protodesc.ToFileDescriptorProto(file))
	}
	data, err := proto.Marshal(&set)
	check(t, err)
	return data
}

// orderDescriptor is global because the codec asks the zero value of a type for its descriptor.
var orderDescriptor protoreflect.MessageDescriptor

// protoOrder acts as the generated message of the version that was compiled last.
type protoOrder struct{ *dynamicpb.Message }

func newProtoOrder() protoOrder { return protoOrder{dynamicpb.NewMessage(orderDescriptor)} }

func (o protoOrder) ProtoReflect() protoreflect.Message { return o }
func (o protoOrder) Interface() proto.Message           { return o }
func (protoOrder) Type() protoreflect.MessageType       { return newProtoOrder() }
func (protoOrder) New() protoreflect.Message            { return newProtoOrder() }
func (protoOrder) Zero() protoreflect.Message           { return newProtoOrder() }
func (o protoOrder) MarshalJSON() ([]byte, error)       { return protojson.Marshal(o) }
func (o protoOrder) UnmarshalJSON(text []byte) error    { return protojson.Unmarshal(text, o) }
