package io.millrace;

import io.millrace.WorkerApi.LeasedJob;
import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.propagation.TextMapGetter;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** A span that follows the messaging conventions. No other class refers to OpenTelemetry. */
record OpenTelemetrySpan(Span span, Context context) implements TraceSpan {
  private static final int TRACESTATE_LENGTH_MAX = 512;

  private static final class JobGetter implements TextMapGetter<LeasedJob> {
    @Override
    @SuppressWarnings("deprecation") // Older versions of the API require this method.
    public Iterable<String> keys(LeasedJob job) {
      return List.of("traceparent", "tracestate");
    }

    @Override
    public String get(LeasedJob job, String key) {
      return key.equals("traceparent") ? job.traceparent() : job.tracestate();
    }
  }

  static TraceSpan send(String queue) {
    return start("send", SpanKind.PRODUCER, queue, Context.current());
  }

  static TraceSpan process(String queue, LeasedJob job) {
    Context parent =
        W3CTraceContextPropagator.getInstance().extract(Context.root(), job, new JobGetter());
    TraceSpan span = start("process", SpanKind.CONSUMER, queue, parent);
    span.setJobId(job.id());
    return span;
  }

  private static TraceSpan start(String operation, SpanKind kind, String queue, Context parent) {
    // Unlike get(), this lets the application register its own instance later.
    Span span =
        GlobalOpenTelemetry.getOrNoop()
            .getTracer("millrace")
            .spanBuilder(operation + " " + queue)
            .setSpanKind(kind)
            .setParent(parent)
            .setAttribute("messaging.system", "millrace")
            .setAttribute("messaging.destination.name", queue)
            .setAttribute("messaging.operation.name", operation)
            .setAttribute("messaging.operation.type", operation)
            .startSpan();
    return new OpenTelemetrySpan(span, parent.with(span));
  }

  @Override
  public Map<String, String> jobFields() {
    Map<String, String> fields = new HashMap<>();
    W3CTraceContextPropagator.getInstance().inject(context, fields, Map::put);
    fields.values().removeIf(value -> value.length() > TRACESTATE_LENGTH_MAX);
    return fields;
  }

  @Override
  public void setJobId(String id) {
    span.setAttribute("messaging.message.id", id);
  }

  @Override
  public void setBatchSize(int jobCount) {
    span.setAttribute("messaging.batch.message_count", jobCount);
  }

  @Override
  public Runnable makeCurrent() {
    return context.makeCurrent()::close;
  }

  @Override
  public void end(String errorType) {
    if (errorType != null) {
      span.setAttribute("error.type", errorType).setStatus(StatusCode.ERROR);
    }
    try {
      span.end();
    } catch (RuntimeException thrown) {
      // A span processor of the application must not change the outcome of finished work.
      Millrace.LOG.log(Level.WARNING, "failed to end a span", thrown);
    }
  }
}
