package io.millrace;

import io.millrace.WorkerApi.LeasedJob;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.function.Function;

/**
 * The span of an enqueue or an attempt. It does nothing unless the application has OpenTelemetry.
 */
interface TraceSpan {
  TraceSpan NONE = new TraceSpan() {};
  boolean HAS_OPEN_TELEMETRY = findOpenTelemetry();

  static TraceSpan send(String queue) {
    return HAS_OPEN_TELEMETRY ? OpenTelemetrySpan.send(queue) : NONE;
  }

  /** Runs a call in a producer span for a queue or topic. */
  static <T> T traced(String queue, Function<TraceSpan, T> enqueue) {
    TraceSpan span = send(queue);
    Runnable leaveSpan = span.makeCurrent();
    String errorType = null;
    try {
      return enqueue.apply(span);
    } catch (RuntimeException failure) {
      errorType = failure.getClass().getName();
      throw failure;
    } finally {
      leaveSpan.run();
      span.end(errorType);
    }
  }

  static TraceSpan process(String queue, LeasedJob job) {
    return HAS_OPEN_TELEMETRY ? OpenTelemetrySpan.process(queue, job) : NONE;
  }

  /** Returns the fields that make this span the parent of a job. */
  default Map<String, String> jobFields() {
    return Map.of();
  }

  default void setJobId(String id) {}

  default void setBatchSize(int jobCount) {}

  /** Makes this span current on this thread, and returns the action that reverts that. */
  default Runnable makeCurrent() {
    return () -> {};
  }

  /** Ends the span, as an error unless the type is null. Only the first call has an effect. */
  default void end(String errorType) {}

  private static boolean findOpenTelemetry() {
    try {
      Class.forName("io.opentelemetry.api.GlobalOpenTelemetry").getMethod("getOrNoop");
      return true;
    } catch (NoSuchMethodException tooOld) {
      Millrace.LOG.log(Level.INFO, "jobs are not traced: use opentelemetry-api 1.57 or later");
      return false;
    } catch (ClassNotFoundException | LinkageError absent) {
      return false;
    }
  }
}
