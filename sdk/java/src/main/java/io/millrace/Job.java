package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Objects;

/**
 * A stored job with its payload and outcome.
 *
 * @param name the kind of job, or null
 * @param waitingReason why the job does not start: {@code no-handler}, {@code isolated}, {@code
 *     debounced} or null
 * @param attempt the number of attempts started so far
 * @param result the handler's return value, or JSON null if the job has not completed
 * @param error the error of the last attempt, the reason why the result was dropped, or null
 * @param errorType the class of that error, or null
 * @param attempts the last 10 attempts that ended, oldest first, and then the running attempt
 * @param group the job's group, or null
 * @param timeout the job's own timeout per attempt, or null
 * @param retry the job's own retry policy, or null
 * @param traceparent the W3C trace context of the job's producer, or null
 * @param scheduleId the schedule that enqueued the job, or null
 * @param dueAt when a delayed job becomes available, or null in other states
 * @param endedAt when the job finished, or null
 */
public record Job(
    String id,
    String queue,
    String name,
    String deduplicationId,
    JobState state,
    String waitingReason,
    int priority,
    int attempt,
    Json payload,
    Json result,
    String error,
    String errorType,
    List<JobAttempt> attempts,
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
  public Job {
    dependsOn = Objects.requireNonNullElse(dependsOn, List.of());
  }

  /**
   * Returns the handler's return value, or JSON null if the job has not completed.
   *
   * @throws ResultDroppedException if the job completed, but its result could not be stored
   */
  @Override
  public Json result() {
    if (state == JobState.COMPLETED && "ResultDropped".equals(errorType)) {
      throw new ResultDroppedException("cannot read the result of job " + id + ": " + error);
    }
    return result;
  }
}
