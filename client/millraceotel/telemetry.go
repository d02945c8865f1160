package millraceotel

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/semconv/v1.45.0/messagingconv"
	"go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace/client"
)

const scope = "github.com/millrace/millrace/client/millraceotel"

// durationBuckets are those of the conventions, in seconds, with three more below 5 ms: most sends
// and handlers take less.
var durationBuckets = metric.WithExplicitBucketBoundaries(
	0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10)

// Option makes a client report to OpenTelemetry. It is short for New(settings...).Option().
func Option(settings ...Setting) client.Option { return New(settings...).Option() }

// Telemetry makes the spans and metrics of any number of clients. All its methods may be called
// concurrently.
type Telemetry struct {
	tracer     trace.Tracer
	propagator propagation.TextMapPropagator

	sent, consumed      metric.Int64Counter
	sending, processing metric.Float64Histogram
}

// New is for a program that needs [Telemetry.Process]; for others [Option] is enough. An instrument
// that the provider rejects is reported to OpenTelemetry's error handler, and records nothing.
func New(settings ...Setting) *Telemetry {
	s := newSettings(settings)
	meter := s.meters.Meter(scope, metric.WithSchemaURL(semconv.SchemaURL))
	sent, sentErr := messagingconv.NewClientSentMessages(meter)
	consumed, consumedErr := messagingconv.NewClientConsumedMessages(meter)
	sending, sendingErr := messagingconv.NewClientOperationDuration(meter, durationBuckets)
	processing, processingErr := messagingconv.NewProcessDuration(meter, durationBuckets)
	if err := errors.Join(sentErr, consumedErr, sendingErr, processingErr); err != nil {
		otel.Handle(err)
	}
	return &Telemetry{
		tracer: s.tracers.Tracer(scope, trace.WithSchemaURL(semconv.SchemaURL)), propagator: s.propagator,
		sent: sent.Inst(), consumed: consumed.Inst(), sending: sending.Inst(), processing: processing.Inst(),
	}
}

// Option makes a client report to t.
func (t *Telemetry) Option() client.Option {
	return client.WithHooks(client.Hooks{
		Producing: t.producing, InjectTrace: t.inject, Produced: t.produced, Fetched: t.fetched, Handling: t.handling,
	})
}

// Process begins the span of one turn of a loop over a subscription, as Client.Run does for a
// handler. group is the subscription's, or empty. The caller does the work with the context that
// Process returns, and then calls done with the outcome. Several records make the span of a batch.
func (t *Telemetry) Process(ctx context.Context, group string, records ...*client.Record) (_ context.Context, done func(error)) {
	if slices.Contains(records, nil) { // as in a turn that has an error
		records = slices.DeleteFunc(slices.Clone(records), func(r *client.Record) bool { return r == nil })
	}
	if len(records) == 0 {
		return ctx, func(error) {}
	}
	return t.handling(ctx, client.HandlerCall{Group: group, Records: records})
}

// sendSpanKey finds the span of producing in a context to which other hooks may have added theirs.
type sendSpanKey struct{ *Telemetry }

func (t *Telemetry) producing(ctx context.Context, r *client.Record) context.Context {
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindProducer),
		trace.WithAttributes(operation(semconv.MessagingOperationTypeSend, "", r.Topic, -1)...),
	}
	if r.Value == nil {
		options = append(options, trace.WithAttributes(semconv.KafkaMessageTombstone(true)))
	}
	if created := t.carried(r); created.IsValid() {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: created}))
		if !trace.SpanContextFromContext(ctx).IsValid() {
			ctx = trace.ContextWithRemoteSpanContext(ctx, created)
		}
	}
	ctx, span := t.tracer.Start(ctx, "send "+r.Topic, options...)
	return context.WithValue(ctx, sendSpanKey{t}, span)
}

// inject leaves a record's own context alone. The conventions call it the creation context, and
// whoever relays or forwards the record has not created it.
func (t *Telemetry) inject(ctx context.Context, r *client.Record) {
	if !t.carried(r).IsValid() {
		t.propagator.Inject(ctx, headers{r})
	}
}

func (t *Telemetry) produced(ctx context.Context, event client.ProduceEvent) {
	attributes := withError(operation(semconv.MessagingOperationTypeSend, "", event.Topic, event.Partition), event.Err)
	if span, ok := ctx.Value(sendSpanKey{t}).(trace.Span); ok {
		if event.Err == nil && span.IsRecording() {
			span.SetAttributes(partitionID(event.Partition), semconv.KafkaOffsetKey.Int64(event.Offset))
		}
		end(span, event.Err)
	}
	set := metric.WithAttributeSet(attribute.NewSet(attributes...))
	t.sent.Add(ctx, 1, set)
	t.sending.Record(ctx, event.Latency.Seconds(), set)
}

func (t *Telemetry) fetched(event client.FetchEvent) {
	attributes := operation(semconv.MessagingOperationTypeReceive, event.Group, event.Topic, event.Partition)
	t.consumed.Add(context.Background(), int64(event.Records), metric.WithAttributes(attributes...))
}

func (t *Telemetry) handling(ctx context.Context, call client.HandlerCall) (context.Context, func(error)) {
	first := call.Records[0]
	topic, partition := first.Topic, first.Partition
	var links []trace.Link
	for _, r := range call.Records {
		if r.Topic != first.Topic { // only a batch of Process can be mixed
			topic, partition = "", -1
		} else if r.Partition != first.Partition {
			partition = -1
		}
		if created := t.carried(r); created.IsValid() {
			links = append(links, trace.Link{SpanContext: created, Attributes: []attribute.KeyValue{semconv.KafkaOffsetKey.Int64(r.Offset)}})
		}
	}
	attributes := operation(semconv.MessagingOperationTypeProcess, call.Group, topic, partition)
	details := []attribute.KeyValue{semconv.MessagingBatchMessageCount(len(call.Records))}
	if len(call.Records) == 1 {
		ctx = t.propagator.Extract(ctx, headers{first})
		if details[0] = semconv.KafkaOffsetKey.Int64(first.Offset); first.Value == nil {
			details = append(details, semconv.KafkaMessageTombstone(true))
		}
	}
	name := "process"
	if topic != "" {
		name += " " + topic
	}
	ctx, span := t.tracer.Start(ctx, name, trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(attributes...), trace.WithAttributes(details...), trace.WithLinks(links...))
	begin := time.Now()
	return ctx, func(err error) {
		t.processing.Record(ctx, time.Since(begin).Seconds(), metric.WithAttributes(withError(attributes, err)...))
		end(span, err)
	}
}

// carried is the span context in the record's headers; it is not valid if there is none.
func (t *Telemetry) carried(r *client.Record) trace.SpanContext {
	if len(r.Headers) == 0 {
		return trace.SpanContext{}
	}
	return trace.SpanContextFromContext(t.propagator.Extract(context.Background(), headers{r}))
}

// operation gives the attributes that spans and metrics share. It leaves out an empty group or
// topic, and a partition of -1.
func operation(kind attribute.KeyValue, group, topic string, partition int32) []attribute.KeyValue {
	attributes := append(make([]attribute.KeyValue, 0, 7), semconv.MessagingSystemNameKafka, kind, semconv.MessagingOperationName(kind.Value.AsString()))
	if group != "" {
		attributes = append(attributes, semconv.MessagingConsumerGroupName(group))
	}
	if topic != "" {
		attributes = append(attributes, semconv.MessagingDestinationName(topic))
	}
	if partition >= 0 {
		attributes = append(attributes, partitionID(partition))
	}
	return attributes
}

func partitionID(partition int32) attribute.KeyValue {
	return semconv.MessagingDestinationPartitionID(strconv.Itoa(int(partition)))
}

func withError(attributes []attribute.KeyValue, err error) []attribute.KeyValue {
	if err == nil {
		return attributes
	}
	return append(attributes, errorType(err))
}

// errorType is the name of a broker's error code, or else the error's Go type.
func errorType(err error) attribute.KeyValue {
	if answered, ok := errors.AsType[*client.KafkaError](err); ok {
		return semconv.ErrorTypeKey.String(answered.Name)
	}
	for client.IsPermanent(err) && errors.Unwrap(err) != nil { // the mark says nothing about the cause
		err = errors.Unwrap(err)
	}
	return semconv.ErrorType(err)
}

func end(span trace.Span, err error) {
	if err != nil {
		span.SetAttributes(errorType(err))
		span.SetStatus(codes.Error, err.Error())
	}
	span.End()
}

// headers lets a propagator read and write the headers of a record.
type headers struct{ record *client.Record }

func (h headers) Get(name string) string {
	value, _ := client.HeaderValue(h.record, name)
	return string(value)
}

func (h headers) Set(name, value string) { client.SetHeader(h.record, name, []byte(value)) }

func (h headers) Keys() []string {
	names := make([]string, len(h.record.Headers))
	for i, header := range h.record.Headers {
		names[i] = header.Key
	}
	return names
}
