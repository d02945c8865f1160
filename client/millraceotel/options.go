package millraceotel

import (
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Setting replaces one of the defaults of [New] and [Option].
type Setting func(*settings)

type settings struct {
	tracers    trace.TracerProvider
	meters     metric.MeterProvider
	propagator propagation.TextMapPropagator
}

// WithTracerProvider sets where spans go. The default, also for nil, is the global provider.
func WithTracerProvider(p trace.TracerProvider) Setting { return func(s *settings) { s.tracers = p } }

// WithMeterProvider sets where metrics go. The default, also for nil, is the global provider.
func WithMeterProvider(p metric.MeterProvider) Setting { return func(s *settings) { s.meters = p } }

// WithPropagator sets which headers carry a context. The default, also for nil, is W3C Trace
// Context and not the global propagator, which does nothing until a program sets it. Pass
// otel.GetTextMapPropagator() to use that one, for example for baggage.
func WithPropagator(p propagation.TextMapPropagator) Setting {
	return func(s *settings) { s.propagator = p }
}

func newSettings(all []Setting) settings {
	var s settings
	for _, set := range all {
		if set != nil {
			set(&s)
		}
	}
	if s.tracers == nil {
		s.tracers = otel.GetTracerProvider()
	}
	if s.meters == nil {
		s.meters = otel.GetMeterProvider()
	}
	if s.propagator == nil {
		s.propagator = propagation.TraceContext{}
	}
	return s
}
