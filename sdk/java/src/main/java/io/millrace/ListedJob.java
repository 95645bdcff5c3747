package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Objects;

/** A {@link Job} without its result and attempts. */
public record ListedJob(
    String id,
    String queue,
    String name,
    String deduplicationId,
    JobState state,
    String waitingReason,
    int priority,
    int attempt,
    Json payload,
    String error,
    String errorType,
    String group,
    List<String> dependsOn,
    @JsonProperty("timeout_ms") Duration timeout,
    Retry retry,
    String traceparent,
    String scheduleId,
    Instant scheduledFor,
    String runId,
    Instant enqueuedAt,
    Instant dueAt,
    Instant endedAt) {
  /** Replaces absent dependencies with an empty list. */
  public ListedJob {
    dependsOn = Objects.requireNonNullElse(dependsOn, List.of());
  }
}
