package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;

/** A stored schedule. A setting that has its default is null. */
public record Schedule(
    String id,
    String pattern,
    String zone,
    Target target,
    Overlap overlap,
    State state) {
  /** What to do if a run is due while the previous run is unfinished. */
  public enum Overlap {
    SKIP,
    BUFFER_ONE,
    BUFFER_ALL,
    CANCEL_OTHER,
    TERMINATE_OTHER,
    ALLOW_ALL
  }

  /** Where runs go. Exactly one of the queue, the topic and the webhook is set. */
  public record Target(
      String queue,
      String topic,
      String webhook,
      String key,
      String value,
      String name,
      Json payload,
      Integer priority,
      Retry retry,
      @JsonProperty("timeout_ms") Duration timeout,
      String group,
      Map<String, String> headers) {}

  /**
   * The progress of a schedule.
   *
   * @param next the time of the next run, or null
   * @param last the time of the latest run, or null
   * @param blockedReason why a due run cannot fire, or null
   */
  public record State(
      boolean paused, Instant next, Instant last, long runs, long missed, String blockedReason) {}

  /** The state of a run. A buffered run waits for the previous run to finish. A blocked run cannot enqueue its job yet. */
  public enum RunState {
    BUFFERED,
    BLOCKED,
    BLOCKED,
    AVAILABLE,
    RUNNING,
    RETRYING,
    COMPLETED,
    FAILED,
    CANCELLED
  }

  /**
   * One run of a schedule.
   *
   * @param jobId the ID of the run's job in {@code queue}, or null until it is enqueued
   * @param endedAt when the run finished, or null
   * @param error the start of the job's last error, why the run is blocked or failed, or null
   */
  public record Run(
      String runId,
      RunState state,
      String queue,
      String jobId,
      int attempt,
      Instant scheduledFor,
      Instant firedAt,
      Instant endedAt,
      String owner,
      String error) {}
}
